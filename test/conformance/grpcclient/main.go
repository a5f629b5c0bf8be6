// Command grpcclient runs grpc-go's interoperability test cases and exits with status 1 at the first
// failure. Unlike grpc-go's own client, it can repeat them on one connection, as a long-lived client
// would during a rolling update. It prints a line after each round.
//
// It omits the cases that need cloud credentials, and pick_first_unary, which needs a server ID that
// grpc-go's server does not send.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/interop"
	testpb "google.golang.org/grpc/interop/grpc_testing"
)

var (
	address = flag.String("address", "", "IP address and port of the proxy")
	host    = flag.String("host", "", "host name of the route")
	caFile  = flag.String("ca", "", "use TLS with this root certificate, instead of h2c")
	repeat  = flag.Bool("repeat", false, "repeat all cases but orca_oob until standard input is closed")
)

const (
	caseTimeout = time.Minute
	// orcaConfig selects the balancer that collects load reports for the ORCA cases.
	orcaConfig = `{"loadBalancingConfig": [{"test_backend_metrics_load_balancer": {}}]}`
)

func main() {
	flag.Parse()
	var inputClosed atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		inputClosed.Store(true)
	}()
	cases := testCases(connect(grpc.WithStreamInterceptor(newCancelFirstStream)))
	if !*repeat { // orca_oob needs all of its calls to reach the same replica
		cases = append(cases, testCase{"orca_oob", withORCA(interop.DoORCAOOBTest)})
	}
	for last := false; !last; {
		last = !*repeat || inputClosed.Load()
		for _, c := range cases {
			log.Println("running", c.name)
			ctx, cancel := context.WithTimeout(context.Background(), caseTimeout)
			c.run(ctx)
			cancel()
		}
		fmt.Println(len(cases), "cases passed")
	}
}

type testCase struct {
	name string
	run  func(context.Context)
}

func testCases(conn *grpc.ClientConn) []testCase {
	call := func(do func(context.Context, testpb.TestServiceClient, ...grpc.CallOption)) func(context.Context) {
		return func(ctx context.Context) { do(ctx, testpb.NewTestServiceClient(conn)) }
	}
	return []testCase{
		{"empty_unary", call(interop.DoEmptyUnaryCall)},
		{"large_unary", call(interop.DoLargeUnaryCall)},
		{"client_streaming", call(interop.DoClientStreaming)},
		{"server_streaming", call(interop.DoServerStreaming)},
		{"ping_pong", call(interop.DoPingPong)},
		{"empty_stream", call(interop.DoEmptyStream)},
		{"timeout_on_sleeping_server", call(interop.DoTimeoutOnSleepingServer)},
		{"cancel_after_begin", call(interop.DoCancelAfterBegin)},
		{"cancel_after_first_response", call(interop.DoCancelAfterFirstResponse)},
		{"status_code_and_message", call(interop.DoStatusCodeAndMessage)},
		{"special_status_message", call(interop.DoSpecialStatusMessage)},
		{"custom_metadata", call(interop.DoCustomMetadata)},
		{"unimplemented_method", func(ctx context.Context) { interop.DoUnimplementedMethod(ctx, conn) }},
		{"unimplemented_service", func(ctx context.Context) {
			interop.DoUnimplementedService(ctx, testpb.NewUnimplementedServiceClient(conn))
		}},
		{"rpc_soak", soak(func() (*grpc.ClientConn, func()) { return conn, func() {} })},
		{"channel_soak", soak(func() (*grpc.ClientConn, func()) {
			conn := connect()
			return conn, func() { _ = conn.Close() }
		})},
		{"orca_per_rpc", withORCA(interop.DoORCAPerRPCTest)},
	}
}

// soak returns a soak test with the default sizes and count, and without a latency target.
func soak(channel func() (*grpc.ClientConn, func())) func(context.Context) {
	return func(ctx context.Context) {
		interop.DoSoakTest(ctx, interop.SoakTestConfig{
			RequestSize: 271828, ResponseSize: 314159, Iterations: 10, NumWorkers: 1,
			PerIterationMaxAcceptableLatency: caseTimeout, OverallTimeout: caseTimeout,
			ServerAddr: *address, ChannelForTest: channel,
		})
	}
}

func withORCA(do func(context.Context, testpb.TestServiceClient)) func(context.Context) {
	return func(ctx context.Context) {
		conn := connect(grpc.WithDefaultServiceConfig(orcaConfig))
		defer conn.Close()
		do(ctx, testpb.NewTestServiceClient(conn))
	}
}

// cancelFirstStream does not half-close a canceled call. cancel_after_begin does both, and grpc-go
// cancels asynchronously, so on a busy machine the call could otherwise complete successfully.
type cancelFirstStream struct {
	grpc.ClientStream
	ctx context.Context
}

func newCancelFirstStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	start grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := start(ctx, desc, conn, method, options...)
	return cancelFirstStream{stream, ctx}, err
}

func (s cancelFirstStream) CloseSend() error {
	if s.ctx.Err() != nil {
		return nil
	}
	return s.ClientStream.CloseSend()
}

func connect(options ...grpc.DialOption) *grpc.ClientConn {
	creds := insecure.NewCredentials()
	if *caFile != "" {
		var err error
		if creds, err = credentials.NewClientTLSFromFile(*caFile, ""); err != nil {
			log.Fatal(err)
		}
	}
	options = append(options, grpc.WithTransportCredentials(creds), grpc.WithAuthority(*host), grpc.WithNoProxy())
	conn, err := grpc.NewClient("passthrough:///"+*address, options...)
	if err != nil {
		log.Fatal(err)
	}
	return conn
}
