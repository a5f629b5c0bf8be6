package differential

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
)

// scenarios each turn an ordinary exchange into one kind of test. The weights add up to 100.
var scenarios = []struct {
	name   string
	weight int
	apply  func(*generator)
}{
	{"ordinary", 11, func(*generator) {}},
	{"pipelining", 2, (*generator).pipelining},
	{"unusual target", 10, (*generator).unusualTarget},
	{"malformed request", 10, (*generator).malformedRequest},
	{"malformed response", 10, (*generator).malformedResponse},
	{"trailers", 5, (*generator).withTrailers},
	{"gRPC", 8, (*generator).grpc},
	{"upgrade", 6, (*generator).upgrade},
	{"1xx", 4, (*generator).informational},
	{"Expect", 4, (*generator).expectContinue},
	{"early response", 3, (*generator).earlyResponse},
	{"streaming", 3, (*generator).streaming},
	{"connection auth", 1, (*generator).connectionAuth},
	{"upstream fault", 20, (*generator).failUpstream},
	{"client fault", 3, (*generator).failClient},
}

type generator struct {
	*rand.Rand
	exchange
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func generate(seed uint64) *exchange {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), exchange: exchange{seed: seed}}
	g.ordinary()
	n := g.IntN(100)
	for _, s := range scenarios {
		if n -= s.weight; n < 0 {
			g.scenario = s.name
			s.apply(g)
			break
		}
	}
	g.finish(&g.request, g.client, requestFields)
	g.finish(&g.response, g.upstream, responseFields)
	if !allowsBody(g.request.method, g.response.status) {
		if g.response.framing == withLength && g.response.status != 204 {
			g.response.add("Content-Length", strconv.Itoa(len(g.response.body)))
		}
		g.response.framing, g.response.body = noBody, nil
	}
	return &g.exchange
}

func (g *generator) ordinary() {
	g.client = protocol{pick(g, h10, h11, h11, h11, h2, h2), g.chance(10)}
	g.upstream = protocol{pick(g, h10, h11, h11, h11, h2, h2), g.chance(10)}
	g.reused, g.followUp, g.needsSNI = g.chance(30), g.chance(30), g.upstream.tls && g.chance(20)
	g.request = message{target: pick(g, "/", "/a/b?c=d"), framing: noBody}
	g.request.method = pick(g, "GET", "GET", "GET", "HEAD", "POST", "POST", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "LOCK")
	if oneOf(g.request.method, "POST", "PUT", "PATCH") != g.chance(10) {
		g.setBody(&g.request, g.client, 0)
	}
	g.response.status = pick(g, 200, 200, 200, 200, 201, 204, 206, 299, 301, 304, 400, 401, 404, 429, 500, 502, 503, 599)
	g.setBody(&g.response, g.upstream, 0)
}

// noise is the source of all bodies. It has no period, so lost or repeated bytes change the content.
var noise = func() []byte {
	data := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(data)
	return data
}()

// bytes returns a body that is small, or near the size of a buffer with or without the message head.
func (g *generator) bytes(atLeast int) []byte {
	size := pick(g, 0, 1, g.IntN(100), g.IntN(2000))
	if g.chance(20) {
		size = pick(g, 4, 4, 8, 16, 16, 16, 32, 32, 64, 128, 160)<<10 + pick(g, -1, 0, 1, -g.IntN(400))
	}
	return noise[g.IntN(len(noise)/2):][:max(size, atLeast)]
}

func (g *generator) setBody(m *message, p protocol, atLeast int) {
	framings := []framing{withLength, withLength}
	if p.version != h10 {
		framings = append(framings, chunked, chunked)
	}
	if p.version != h2 && m.status != 0 {
		framings = append(framings, untilClose)
	}
	m.framing, m.body = pick(g, framings...), g.bytes(atLeast)
}

// upload gives the request a body of at least the given size.
func (g *generator) upload(atLeast int) {
	g.request.method = pick(g, "POST", "PUT")
	g.setBody(&g.request, g.client, atLeast)
}

// download gives the response a body that can be cut in half.
func (g *generator) download() {
	if g.response.status = 200; g.request.method == http.MethodHead {
		g.request.method = http.MethodGet
	}
	g.setBody(&g.response, g.upstream, 2)
}

// finish adds valid header fields and whatever depends on the protocol.
func (g *generator) finish(m *message, p protocol, choices []fields) {
	m.http10 = p.version == h10
	m.chunkSize = max(1, len(m.body)/pick(g, 1, 1, 2, 7))
	m.padded = g.seed%8 == 0
	if p.version != h2 && m.framing != untilClose && g.chance(15) {
		choices = hopByHopFields
	} else if g.chance(40) {
		choices = commonFields
	}
	for range g.IntN(3) {
		more := pick(g, choices...)
		if m.defect.name == "" && !slices.ContainsFunc(m.fields, func(f field) bool { return f.name == more[0].name }) {
			m.fields = slices.Concat(m.fields, more)
		}
	}
}

func (g *generator) pipelining() {
	g.client.version, g.followUp, g.pipelined = h11, true, true
	g.request.add("Connection", "keep-alive")
}

func (g *generator) unusualTarget() {
	g.questionable = true
	g.request.target = ""
	for range 1 + g.IntN(3) {
		g.request.target += "/" + pick(g, "a", pick(g, pathSegments...))
	}
	g.request.target += pick(g, "", pick(g, queries...))
	if g.client.version != h2 && g.chance(10) {
		g.request.target = g.client.scheme() + "://HOST" + pick(g, g.request.target, g.request.target, "", "?a")
	}
}

func (g *generator) malformedRequest() {
	g.client.version = pick(g, h11, h11, h11, h2)
	g.upload(0)
	g.damage(&g.request, g.client, requestDefects)
}

func (g *generator) malformedResponse() {
	g.upstream.version = pick(g, h11, h11, h11, h2)
	g.download()
	g.damage(&g.response, g.upstream, responseDefects)
}

func (g *generator) damage(m *message, p protocol, http1Only []defect) {
	g.questionable = true
	m.defect = pick(g, slices.Concat(fieldDefects, http1Defects, http1Only)...)
	if p.version == h2 {
		m.defect = pick(g, slices.Concat(fieldDefects, http2Defects)...)
	}
	m.framing, m.body = withLength, []byte("the body of a malformed message")
	if m.defect.chunked || m.defect.chunkFormat != "" {
		m.framing = chunked
	}
}

func (g *generator) withTrailers() {
	m, p := &g.response, &g.upstream
	if g.download(); g.chance(30) {
		g.upload(0)
		m, p = &g.request, &g.client
	}
	p.version, m.framing, m.body = pick(g, h11, h2), chunked, g.bytes(0)
	if p.version == h2 && g.chance(30) {
		m.framing = withLength
	}
	m.trailers = fields{{"X-Checksum", "abc"}, {"X-Checksum", "def"}}[:1+g.IntN(2)]
	if g.chance(60) {
		m.add("Trailer", "X-Checksum")
	}
}

func (g *generator) grpc() {
	g.client.version, g.upstream.version = h2, h2
	contentType := field{"Content-Type", pick(g, "application/grpc", "application/grpc+proto")}
	g.request = message{method: "POST", target: "/shop.Cart/Add", framing: chunked, body: g.bytes(5)}
	g.request.fields = fields{contentType, {"TE", "trailers"}, {"Grpc-Timeout", "1H"}}
	g.response = message{status: 200, fields: fields{contentType}, framing: chunked, body: g.bytes(5)}
	g.response.trailers = fields{{"Grpc-Status", pick(g, "0", "5", "14")}, {"Grpc-Message", pick(g, "", "no%20cart")}}
	switch g.IntN(5) {
	case 0, 1: // trailers-only
		g.response = message{status: 200, fields: append(g.response.fields, g.response.trailers...), framing: noBody}
		g.early = g.chance(30)
	case 2:
		g.lockstep, g.duplex = true, true
	case 3:
		g.response.body = nil
	}
}

func (g *generator) upgrade() {
	g.client.version, g.upstream.version = h11, pick(g, h11, h11, h2)
	name := pick(g, "websocket", "websocket", "WebSocket", "SPDY/3.1", "tcp", "h2c")
	g.request = message{method: pick(g, "GET", "GET", "POST"), target: "/socket", framing: noBody}
	g.request.fields = fields{{"Connection", pick(g, "Upgrade", "upgrade", "keep-alive, Upgrade")}, {"Upgrade", name}}
	if g.chance(15) {
		g.request.method, g.request.framing, g.request.body = "POST", withLength, []byte("{}") // as docker exec does
	}
	if g.setBody(&g.response, g.upstream, 0); name != "h2c" && g.chance(80) {
		g.response = message{status: 101, fields: fields{{"Connection", "Upgrade"}, {"Upgrade", name}}, framing: noBody}
		g.tunnel = g.bytes(1)
	}
}

func (g *generator) informational() {
	g.upstream.version = pick(g, h11, h2)
	g.setBody(&g.response, g.upstream, 0)
	for i := range 1 + g.IntN(3) {
		link := field{"Link", "</" + strconv.Itoa(i) + ".css>; rel=preload"}
		g.interim = append(g.interim, message{status: pick(g, 102, 103, 103, 199), fields: fields{link}, framing: noBody})
	}
}

func (g *generator) expectContinue() {
	g.upload(1)
	g.request.add("Expect", pick(g, "100-continue", "100-Continue"))
	g.waitsFor100 = g.client.version != h10 && g.chance(70)
	if g.chance(20) {
		g.earlyResponse()
	}
}

func (g *generator) earlyResponse() {
	g.upload(1)
	g.early = true
	g.response = message{status: pick(g, 401, 413), framing: withLength, body: []byte("refused")}
}

func (g *generator) streaming() {
	g.download()
	g.lockstep = true
}

func (g *generator) connectionAuth() {
	g.client.version, g.upstream.version, g.connAuth, g.followUp = h11, h11, true, true
	g.request.add("Authorization", pick(g, "NTLM", "Negotiate", "ntlm")+" TlRMTVNTUAADAAAA")
}

func (g *generator) failUpstream() {
	f := &g.upstreamFault
	g.download()
	g.reused = g.chance(60)
	f.action, f.repeats = pick(g, closeConn, resetConn), g.chance(30)
	f.stage = pick(g, whileIdle, afterRequestHead, inRequestBody, afterRequest, afterRequest,
		inResponseHead, afterResponseHead, inResponseBody, beforeResponseEnd, afterResponse)
	if g.upstream.version == h2 && f.stage != inResponseHead && g.chance(75) {
		f.action = pick(g, resetStream, protocolError, stopStream, refuseStream, goAwayRefuse, goAwayFinish, goAwayClose)
	}
	switch {
	case f.refuses():
		f.stage, f.repeats = pick(g, afterRequestHead, afterRequest), false
	case f.stage == whileIdle:
		g.reused = true
	case f.stage == inRequestBody:
		g.upload(2)
	case f.cutsResponse():
		f.repeats = true
		if g.response.framing == untilClose {
			f.action = resetConn // FIN would be the regular end
		} else if g.response.framing == withLength && f.stage == beforeResponseEnd {
			f.stage = inResponseBody
		}
		g.lockstep = f.stage != afterResponseHead && g.chance(50)
	case f.stage == afterResponse && g.response.framing == untilClose:
		f.action = closeConn
	}
}

func (g *generator) failClient() {
	f := &g.clientFault
	g.download()
	f.stage = pick(g, inRequestHead, afterRequestHead, inRequestBody, inRequestBody, beforeRequestEnd, afterRequest, inResponseBody)
	f.action = pick(g, closeConn, resetConn)
	if g.client.version == h2 && f.stage != inRequestHead {
		f.action = pick(g, f.action, resetStream, stopStream, goAwayClose)
	}
	if !oneOf(f.stage, afterRequest, inResponseBody) {
		g.upload(pick(g, 2, 3*routerBuffer))
	}
	if f.stage == beforeRequestEnd && g.request.framing != chunked {
		f.stage = inRequestBody
	}
	g.lockstep = f.stage == inResponseBody
	g.streamsUpload = oneOf(f.stage, inRequestBody, beforeRequestEnd) && len(g.request.body)/2 > routerBuffer
}
