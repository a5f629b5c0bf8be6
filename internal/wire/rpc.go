package wire

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
)

// call sends one request to a manager and returns its response.
func call[Out any](ctx context.Context, c *Client, method string, request any) (response Out, err error) {
	if err := c.conn.Invoke(ctx, method, request, &response); err != nil {
		return response, fmt.Errorf("call %s: %w", method, plain(err))
	}
	return response, nil
}

// unary describes a method of the server S that has one request and one response. allow judges the caller.
func unary[S, In, Out any](name string, allow func(context.Context) error, serve func(S, context.Context, In) (Out, error)) grpc.MethodDesc {
	handler := func(server any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		if err := allow(ctx); err != nil {
			return nil, err
		}
		var request In
		if err := decode(&request); err != nil {
			return nil, err
		}
		response, err := serve(server.(S), ctx, request)
		return &response, err
	}
	return grpc.MethodDesc{MethodName: name, Handler: handler}
}

// streaming is like unary, for a method with any number of messages in either direction.
func streaming[S any](name string, allow func(context.Context) error, serve func(S, grpc.ServerStream) error) grpc.StreamDesc {
	handler := func(server any, stream grpc.ServerStream) error {
		if err := allow(stream.Context()); err != nil {
			return err
		}
		return serve(server.(S), stream)
	}
	return grpc.StreamDesc{StreamName: name, Handler: handler, ClientStreams: true, ServerStreams: true}
}

// anybody allows every caller.
func anybody(context.Context) error { return nil }
