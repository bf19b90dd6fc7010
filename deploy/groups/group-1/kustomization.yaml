namespace: synod-1
resources: [../../kubernetes]
