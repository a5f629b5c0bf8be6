package certificates

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// hmacKey needs padding, and differs between the two base64 alphabets.
var hmacKey = bytes.Repeat([]byte{0xfb, 0xff}, 16)

func TestChangeBinding(t *testing.T) {
	ca, want := swarm.CertificateSettings{Directory: "https://ca.example.org"}, base64.RawURLEncoding.EncodeToString(hmacKey)
	for _, key := range []string{want, want + "=", base64.StdEncoding.EncodeToString(hmacKey), "\ufeff" + want + "=\r\n"} {
		if got, err := ChangeBinding(ca, new("kid"), &key); err != nil || got.EABHMACKey != want {
			t.Errorf("key %q became %q, %v", key, got.EABHMACKey, err)
		}
	}
	bound, _ := ChangeBinding(ca, new("kid"), &want)
	for name, c := range map[string]struct {
		from    swarm.CertificateSettings
		id, key *string
	}{
		"no ID": {ca, nil, &want}, "new ID without a key": {bound, new("other"), nil},
		"not base64": {ca, new("kid"), new(want + "!")}, "no directory": {id: new("kid"), key: &want},
	} {
		if _, err := ChangeBinding(c.from, c.id, c.key); err == nil || strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error without the key", name, err)
		}
	}
	if got, err := ChangeBinding(bound, new(""), nil); err != nil || got.EABHMACKey != "" {
		t.Errorf("an empty key ID kept the binding: %v", err)
	}
	if Change(bound, new("https://other.example.org"), nil, nil, nil).EABHMACKey != "" {
		t.Error("the binding was kept for another CA")
	}
	if Change(bound, &ca.Directory, nil, nil, nil).EABHMACKey != want {
		t.Error("the binding was dropped although the CA is the same")
	}
}

func TestExternalAccountBinding(t *testing.T) {
	c := newCluster(t, 1, "example.org")
	key, wrong := base64.RawURLEncoding.EncodeToString(hmacKey), strings.Repeat("A", 43)
	c.eabKeys = map[string]string{"first": key, "second": key}
	_, _, root := c.withPebble()
	c.authority.staging = ""
	c.startAll(1)
	m := c.leader()
	order := func(host, id, key string) {
		c.mu.Lock()
		c.authority.binding = newAuthority(swarm.CertificateSettings{EABKeyID: id, EABHMACKey: key}).binding
		c.hosts = []string{host}
		c.mu.Unlock()
		_, _ = m.renewer.Retry(t.Context(), nil) // fails if no order is in backoff
		c.touch(m)
	}
	awaitProblem := func(text string) {
		c.waitFor("the status says: "+text, func() bool { return strings.HasPrefix(m.renewer.Hosts()[0].Problem, text) })
		t.Log(m.renewer.Hosts()[0].Problem)
	}
	issuer := func() store.Issuer { i, _ := m.store.View().Issuer(c.authority.directory); return i }

	awaitProblem("the CA requires an external account binding")
	order("example.org", "first", key)
	c.awaitSigned("example.org", root)
	first := issuer()

	order("example.net", "second", wrong)
	awaitProblem("the CA rejected the external account binding")
	order("example.net", "", "") // the existing account needs no binding
	c.awaitSigned("example.net", root)

	order("example.com", "second", key)
	c.awaitSigned("example.com", root)
	if issuer().Account == first.Account {
		t.Error("a new binding did not register a new account")
	}

	order("example.edu", "first", wrong) // like a single-use key, it would now be rejected
	c.awaitSigned("example.edu", root)
	if issuer().Account != first.Account {
		t.Error("the account of the first binding was not found again")
	}
}

// touch changes the cluster state, which makes the Renewer read its settings and hosts again.
func (c *cluster) touch(m *manager) {
	node, _ := m.store.View().Node(m.id)
	node.Description.Hostname += "x"
	if _, err := m.store.Propose(c.Context(), store.Command{PutNode: &node}); err != nil {
		c.Fatal(err)
	}
}
