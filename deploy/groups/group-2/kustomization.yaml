namespace: synod-2
resources: [../../kubernetes]
