"""Uses a store as OpenStack does, and prints the results as JSON. Usage: etcd3gw_client.py PORT"""
import json
import sys
import time

import etcd3gw

client = etcd3gw.client(host="127.0.0.1", port=int(sys.argv[1]))
results = {}

client.put("key", "one")
results["transactions"] = [client.replace("key", "one", "two"), client.replace("key", "one", "three"), client.create("key", "four")]
results["value"] = client.get("key")[0].decode()

lease = client.lease(ttl=600)
client.put("leased", "value", lease=lease)
results["lease"] = [lease.refresh(), [key.decode() for key in lease.keys()], lease.revoke(), client.get("leased")]

first, second = client.lock("lock", ttl=600), client.lock("lock", ttl=600)
results["lock"] = [first.acquire(), second.acquire(), first.release(), second.acquire()]

events, cancel = client.watch("watched")
# The watch must outlast the 5 s after which Node.js closes idle connections.
time.sleep(6)
client.put("watched", "v" * 500_000)
client.delete("watched")
results["watch"] = [len(next(events)["kv"]["value"]), next(events)["type"]]
cancel()

print(json.dumps(results))
