package router

import (
	"encoding/base64"
	"runtime"
	"strconv"
	"strings"
	"sync"

	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// basicAuth is the HTTP basic authentication middleware (RFC 7617).
type basicAuth struct {
	requestOnly
	swarm.AuthStep
	hashes map[string]string // password hash by user name
	cache  passwordCache
}

func newBasicAuth(cfg *swarm.AuthStep) (*basicAuth, error) {
	s := &basicAuth{AuthStep: *cfg, hashes: map[string]string{}}
	for _, line := range cfg.Users {
		user, hash, _ := strings.Cut(strings.TrimSpace(line), ":")
		if err := validateHash(hash); err != nil {
			return nil, err
		}
		s.hashes[user] = hash
	}
	if s.Realm == "" {
		s.Realm = "gitswarm"
	}
	return s, nil
}

func (s *basicAuth) onRequest(x *exchange) *response {
	user, ok := s.authenticate(x.Fields.Get("Authorization"))
	if !ok {
		resp := textResponse(401, "A user name and password are required.")
		resp.Fields.Add("WWW-Authenticate", s.challenge())
		return resp
	}
	if s.Header != "" {
		x.Fields.RemoveIf(func(name string) bool { return http1.EqualCGI(name, s.Header) })
		x.Fields.Add(s.Header, stripControl(user))
	}
	if s.Remove {
		x.Fields.Remove("Authorization")
	}
	return nil
}

// authenticate checks the value of an Authorization header.
func (s *basicAuth) authenticate(authorization string) (user string, ok bool) {
	user, password, ok := parseBasicAuth(authorization)
	hash, known := s.hashes[user]
	if !known {
		hash = s.anyHash() // hash anyway, so that timing does not reveal which users exist
	}
	return user, ok && s.cache.verify(hash, password) && known
}

func (s *basicAuth) challenge() string { return "Basic realm=" + strconv.Quote(stripControl(s.Realm)) }

func (s *basicAuth) anyHash() string {
	for _, hash := range s.hashes {
		return hash
	}
	return ""
}

func parseBasicAuth(value string) (user, password string, ok bool) {
	scheme, encoded, _ := strings.Cut(value, " ")
	if !http1.EqualFold(scheme, "Basic") {
		return "", "", false
	}
	decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded))
	if err != nil {
		return "", "", false
	}
	return strings.Cut(string(decoded), ":")
}

// passwordCache caches successful password checks, because each bcrypt comparison takes about 100
// ms.
type passwordCache struct {
	mu       sync.Mutex
	key      [32]byte          // random HMAC key, so entries are useless outside this process
	verified map[[32]byte]bool // HMACs of hash and password pairs
}

// maxCachedPasswords is the size at which the cache is cleared.
const maxCachedPasswords = 10000

// hashSlots limits concurrent password hashing to one less than the number of CPUs, so that a
// brute-force attack cannot starve other requests.
var hashSlots = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)-1))

func (p *passwordCache) verify(hash, password string) bool {
	key := p.cacheKey(hash, password)
	p.mu.Lock()
	cached := p.verified[key]
	p.mu.Unlock()
	if cached {
		return true
	}
	hashSlots <- struct{}{}
	valid := verifyPassword(hash, password)
	<-hashSlots
	if !valid {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.verified) >= maxCachedPasswords {
		clear(p.verified)
	}
	p.verified[key] = true
	return true
}

func (p *passwordCache) cacheKey(hash, password string) (sum [32]byte) {
	p.mu.Lock()
	if p.verified == nil {
		p.verified = map[[32]byte]bool{}
		_, _ = rand.Read(p.key[:]) // never fails
	}
	key := p.key
	p.mu.Unlock()
	mac := hmac.New(sha256.New, key[:])
	mac.Write([]byte(hash + "\x00" + password))
	mac.Sum(sum[:0])
	return sum
}
