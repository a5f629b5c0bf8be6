package e2e

// pythonConsulCheck uses python-consul with its default address.
const pythonConsulCheck = `
import consul, threading
c = consul.Consul()
assert c.kv.put("py/a", "1", flags=7)
index, pair = c.kv.get("py/a", consistency="consistent")
assert (pair["Value"], pair["Flags"]) == (b"1", 7), pair
assert c.kv.put("py/a", "2", cas=pair["ModifyIndex"]) and not c.kv.put("py/a", "3", cas=pair["ModifyIndex"])
assert c.kv.put("py/dir/b", None) and c.kv.get("py/dir/b")[1]["Value"] is None
assert c.kv.get("py/", keys=True, separator="/")[1] == ["py/a", "py/dir/"]

index, pairs = c.kv.get("py/", recurse=True)
threading.Timer(0.2, lambda: consul.Consul().kv.put("py/a", "watched")).start()
assert c.kv.get("py/", recurse=True, index=index, wait="1m")[1][0]["Value"] == b"watched"

first, second = (c.session.create(ttl=60, lock_delay=0, behavior="delete") for _ in range(2))
assert c.kv.put("py/lock", "first", acquire=first) and not c.kv.put("py/lock", "second", acquire=second)
assert c.session.renew(first)["ID"] == first and c.session.info(first)[1]["Behavior"] == "delete"
assert c.session.destroy(first) and c.kv.get("py/lock")[1] is None
assert c.kv.put("py/lock", "second", acquire=second) and c.kv.put("py/lock", "", release=second)
try:
    c.session.renew(first)
    assert False, "renewed a destroyed session"
except consul.NotFound:
    pass

assert c.kv.delete("py/", recurse=True) and c.kv.get("py/", recurse=True)[1] is None
assert c.status.leader() in c.status.peers()
assert "web" in c.catalog.services()[1]
assert c.health.service("web", passing=True)[1][0]["Service"]["Port"] == 8080
`

func (c kvCluster) testCurl() {
	for value, route := range map[string][2]string{"value1": {"on-manager", "on-worker"}, "value2": {"on-worker", "on-manager"}} {
		expect(c.t, "the write", c.curl(route[0], "-X", "PUT", "-d", value, "consul:8500/v1/kv/group1/key1"), "true")
		if got := c.curl(route[1], "consul:8500/v1/kv/group1/key1?raw"); got != value {
			c.t.Errorf("%s wrote %q, and %s read %q", route[0], value, route[1], got)
		}
	}
}

func (c kvCluster) testGoClient() {
	client := c.spawn(c.Hosts[managers], "/consulclient", "check", "web", "2")
	c.waitFor(client, "waiting for another replica")
	c.on(c.Hosts[0], 0, "scale", "apps/web=3")
	c.waitFor(client, "all checks passed")
}

func (c kvCluster) testPythonClient() {
	c.on(c.Hosts[0], 0, "exec", "apps/on-worker", "--", "python3", "-c", pythonConsulCheck)
}
