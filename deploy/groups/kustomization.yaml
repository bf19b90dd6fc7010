# Three groups, each in a namespace of its own. docs/shards/shards.md has the steps.
resources: [group-1, group-2, group-3]
