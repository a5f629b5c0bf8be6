package certificates

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// customCertificate returns a PEM key and certificate for host, issued by an unrelated CA.
func customCertificate(t *testing.T, host string) []byte {
	t.Helper()
	return customCertificateFrom(t, host, time.Now().Add(-backdate))
}

func customCertificateFrom(t *testing.T, host string, notBefore time.Time) []byte {
	t.Helper()
	key, err := newKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := newRoot(key, "theirs", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	content, err := newLeaf(store.Issuer{Key: key, Root: root}, host, notBefore.Add(backdate))
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func TestClusterCAIssuesFallbackCertificate(t *testing.T) {
	c := newCluster(t, 1, "shop.example.org", "*.example.net")
	c.startAll(1)
	c.waitFor("shop.example.org has a certificate", func() bool {
		_, issuer := c.served("shop.example.org")
		return issuer == swarm.IssuerCluster
	})
	m := c.leader()
	pair, _ := c.served("shop.example.org")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(m.renewer.Root())
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: "shop.example.org", Roots: roots}); err != nil {
		t.Error(err)
	}
	if got := m.renewer.Status(m.store.View(), c.wanted())[1]; got.Problem == "" || got.Issuer != swarm.IssuerCluster {
		t.Errorf("unexpected status: %+v", got)
	}

	custom, err := m.renewer.Set(t.Context(), windowsText(customCertificate(t, "shop.example.org")), "ana")
	if err != nil {
		t.Fatal(err)
	}
	if _, issuer := c.served("shop.example.org"); issuer != swarm.IssuerOwn || !slices.Equal(custom.Names, []string{"shop.example.org"}) {
		t.Errorf("after Set: issuer = %q, names = %q", issuer, custom.Names)
	}
	c.waitFor("the cluster's certificate is dropped", func() bool {
		_, kept := m.store.View().Certificate("shop.example.org")
		return !kept
	})
	if _, err := m.renewer.Remove(t.Context(), "shop.example.org", "ana"); err != nil {
		t.Fatal(err)
	}
	if _, issuer := c.served("shop.example.org"); issuer != swarm.IssuerCluster {
		t.Errorf("issuer after Remove = %q, want the cluster CA", issuer)
	}
}

func TestReplaceWaitsForACMECertificate(t *testing.T) {
	const host = "shop.example.org"
	c := newCluster(t, 1)
	production, _, root := c.withPebble()
	c.startAll(1)
	m := c.leader()
	if _, err := m.renewer.Set(t.Context(), customCertificate(t, host), "ana"); err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	c.hosts = []string{host}
	c.mu.Unlock()

	c.names.SetAddresses(host)
	if _, err := m.renewer.Replace(t.Context(), host, "ana"); err == nil || !strings.Contains(err.Error(), "the certificate was kept") {
		t.Fatalf("Replace with an unresolvable name: %v", err)
	}
	if _, issuer := c.served(host); issuer != swarm.IssuerOwn {
		t.Fatalf("issuer after the CA rejected the name = %q, want custom", issuer)
	}

	c.names.SetAddresses(host, "127.0.0.1")
	if _, err := m.renewer.Retry(t.Context(), []string{host}); err != nil {
		t.Fatal(err)
	}
	if _, err := m.renewer.Replace(t.Context(), host, "ana"); err != nil {
		t.Fatal(err)
	}
	if _, issuer := c.served(host); issuer != c.authority.directory || production.count("order-plz") != 1 {
		t.Fatalf("got issuer %q after %d orders, want the CA after 1", issuer, production.count("order-plz"))
	}
	c.awaitSigned(host, root)
}

func TestFindCustomByAnyName(t *testing.T) {
	now := time.Now()
	own := func(names ...string) swarm.HostCertificate {
		return swarm.HostCertificate{ID: customPrefix + names[0], Names: names, Issuer: swarm.IssuerOwn, Content: "hmac-sha256:1", Expires: now.Add(time.Hour)}
	}
	all := []swarm.HostCertificate{own("*.example.org", "example.org", "www.example.org"), own("www.example.org")}
	for host, want := range map[string]string{
		"example.org": "own:*.example.org", "*.example.org": "own:*.example.org", "www.example.org": "own:www.example.org",
		"shop.example.org": "to remove it, run `gitswarm cert rm '*.example.org'`", "example.net": "no custom certificate is set",
	} {
		custom, err := findCustom(host, all, now)
		if got := fmt.Sprint(custom.ID, err); !strings.Contains(got, want) {
			t.Errorf("findCustom(%s) = %s, want %s", host, got, want)
		}
	}
}

// windowsText encodes text as UTF-16 with a byte order mark and CRLF line endings.
func windowsText(text []byte) (file []byte) {
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n"))) {
		file = append(file, byte(unit), byte(unit>>8))
	}
	return file
}

func TestCertificateReloadsFromSecret(t *testing.T) {
	c := newCluster(t, 1, "shop.example.org")
	c.startAll(1)
	m := c.leader()
	set := func(files []byte) {
		t.Helper()
		content, err := m.blobs.PutSecret(t.Context(), files)
		if err == nil {
			_, err = m.store.Propose(t.Context(), store.Command{PutSecret: &store.ExternalSecret{Kind: swarm.FileSecret, Name: "shop-tls", Content: content}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := m.renewer.SetFromSecrets(t.Context(), []string{"shop-tls"}, "ana"); err == nil || !strings.Contains(err.Error(), "gitswarm secret set shop-tls") {
		t.Errorf("without the secret: %v", err)
	}
	set(customCertificate(t, "shop.example.org"))
	if _, err := m.renewer.SetFromSecrets(t.Context(), []string{"shop-tls"}, "ana"); err != nil {
		t.Fatal(err)
	}
	next := customCertificate(t, "shop.example.org")
	want, err := tls.X509KeyPair(next, next)
	if err != nil {
		t.Fatal(err)
	}
	set(next)
	c.waitFor("the new certificate is served", func() bool {
		now, _ := c.served("shop.example.org")
		return now.Leaf.Equal(want.Leaf)
	})
	set([]byte("oops"))
	c.waitFor("the status reports the invalid secret", func() bool {
		return strings.Contains(m.renewer.Status(m.store.View(), c.wanted())[0].Problem, "BEGIN CERTIFICATE")
	})
	if now, _ := c.served("shop.example.org"); !now.Leaf.Equal(want.Leaf) {
		t.Error("the last valid certificate was replaced")
	}
}

// The certificate and key are in separate secrets, a common layout, and are reloaded on every
// commit.
func TestCertificateReloadsFromStackSecrets(t *testing.T) {
	c := newCluster(t, 1, "shop.example.org")
	c.startAll(1)
	m := c.leader()
	commit := func(files []byte) *x509.Certificate {
		t.Helper()
		key, rest := pem.Decode(files)
		service := swarm.Service{Name: "web"}
		for name, content := range map[string][]byte{"key": pem.EncodeToMemory(key), "certificate": rest} {
			digest, err := m.blobs.PutSecret(t.Context(), content)
			if err != nil {
				t.Fatal(err)
			}
			service.Task.Files = append(service.Task.Files, swarm.File{Kind: swarm.FileSecret, Name: name, Content: digest})
		}
		stack, err := codec.Encode(swarm.Stack{Name: "shop", Services: []swarm.Service{service}})
		if err != nil {
			t.Fatal(err)
		}
		head := swarm.Rendered{}
		if head.Content, err = m.blobs.Put(t.Context(), stack); err == nil {
			_, err = m.store.Propose(t.Context(), store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop", Head: head}}}})
		}
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair(files, files)
		if err != nil {
			t.Fatal(err)
		}
		return pair.Leaf
	}
	first := commit(customCertificate(t, "shop.example.org"))
	for names, want := range map[string]string{"shop/other": "no service in stack shop uses a secret other", "blog/key": "stack blog not found"} {
		if _, err := m.renewer.SetFromSecrets(t.Context(), []string{names}, "ana"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", names, err)
		}
	}
	if _, err := m.renewer.SetFromSecrets(t.Context(), []string{"shop/certificate", "shop/key"}, "ana"); err != nil {
		t.Fatal(err)
	}
	if now, _ := c.served("shop.example.org"); !now.Leaf.Equal(first) {
		t.Error("the wrong certificate is served")
	}
	next := commit(customCertificate(t, "shop.example.org"))
	c.waitFor("the next commit's certificate is served", func() bool {
		now, _ := c.served("shop.example.org")
		return now.Leaf.Equal(next)
	})
}

func TestImportRejectsInvalidPEM(t *testing.T) {
	good, other := customCertificate(t, "shop.example.org"), customCertificate(t, "shop.example.org")
	key, rest := pem.Decode(good)
	for want, files := range map[string][]byte{
		"no certificate found": pem.EncodeToMemory(key),
		"no private key found: concatenate the certificate and key files": rest,
		"match the private key": slices.Concat(pem.EncodeToMemory(key), other[len(pem.EncodeToMemory(key)):]),
	} {
		if _, err := new(Renewer).importPEM(context.Background(), files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// Users should be able to reuse their existing lego scripts.
func TestExecProviderIsLegoCompatible(t *testing.T) {
	dir := t.TempDir()
	script, log := filepath.Join(dir, "dns hook"), filepath.Join(dir, "log")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho \"$@\" >> \""+log+"\"\n[ \"$2\" != present ] || [ \"$4\" != bad ] || { echo no such zone; exit 3; }\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	records, err := ParseRecords(`"` + script + `" --zone=x`)
	if err != nil {
		t.Fatal(err)
	}
	hook := records.(execProvider)
	if err := hook.run(t.Context(), "present", "_acme-challenge.example.org.", "v1"); err != nil {
		t.Error(err)
	}
	if err := hook.Set(t.Context(), "_acme-challenge.example.org.", "bad"); err == nil || !strings.Contains(err.Error(), "exit status 3: no such zone") {
		t.Errorf("got %v, want an error with the command's output", err)
	}
	if err := hook.Remove(t.Context(), "_acme-challenge.example.org.", "v1"); err != nil {
		t.Error(err)
	}
	got, _ := os.ReadFile(log)
	if want := "--zone=x present _acme-challenge.example.org. v1\n--zone=x present _acme-challenge.example.org. bad\n--zone=x cleanup _acme-challenge.example.org. v1\n"; string(got) != want {
		t.Errorf("got calls\n%swant\n%s", got, want)
	}
}

func TestCertificateThatIsNotValidYetDoesNotReplaceAValidOne(t *testing.T) {
	const host = "shop.example.org"
	c := newCluster(t, 1, host)
	c.startAll(1)
	m := c.leader()
	setSecret := func(files []byte) {
		t.Helper()
		content, err := m.blobs.PutSecret(t.Context(), files)
		if err == nil {
			_, err = m.store.Propose(t.Context(), store.Command{PutSecret: &store.ExternalSecret{Kind: swarm.FileSecret, Name: "tls", Content: content}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	setSecret(customCertificate(t, host))
	first, err := m.renewer.SetFromSecrets(t.Context(), []string{"tls"}, "ana")
	if err != nil {
		t.Fatal(err)
	}

	later := customCertificateFrom(t, host, time.Now().Add(48*time.Hour))
	if _, err := m.renewer.Set(t.Context(), later, "ana"); err == nil || !strings.Contains(err.Error(), "not valid before") {
		t.Errorf("Set returned %v", err)
	}
	setSecret(later)
	c.waitFor("the successor is noticed", func() bool { return m.best(host).Problem != nil })
	if m.best(host).Content != first.Content {
		t.Error("the valid certificate was replaced")
	}

	setSecret(customCertificateFrom(t, host, time.Now().Add(3*time.Second)))
	c.waitFor("the successor is served", func() bool { return m.best(host).Content != first.Content })
	if pair, _ := c.served(host); pair.Leaf.NotBefore.After(time.Now()) || m.best(host).Problem != nil {
		t.Errorf("serving a certificate that is valid from %s, with problem %v", pair.Leaf.NotBefore, m.best(host).Problem)
	}
}
