namespace: synod-3
resources: [../../kubernetes]
