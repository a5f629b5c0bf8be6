package wire

import (
	"context"
	"net"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

	"github.com/gitswarm/gitswarm/swarm"
)

type oneImage struct{ Server }

func (oneImage) NeededImages(_ context.Context, session string) ([]swarm.NeededImage, error) {
	return []swarm.NeededImage{{Manifest: swarm.Digest(session)}}, nil
}

// Earlier releases declare NeededImages and Registry as server streams, on both sides.
func TestUnaryCallsWorkWithTheStreamsOfEarlierReleases(t *testing.T) {
	earlier := description
	earlier.Methods, earlier.Streams = nil, []grpc.StreamDesc{{
		StreamName: "NeededImages", ServerStreams: true,
		Handler: func(_ any, stream grpc.ServerStream) error {
			var request neededImagesRequest
			if err := stream.RecvMsg(&request); err != nil {
				return err
			}
			return stream.SendMsg(&neededImagesResponse{Images: []swarm.NeededImage{{Manifest: swarm.Digest(request.Session)}}})
		},
	}}
	for name, service := range map[string]*grpc.ServiceDesc{"earlier": &earlier, "current": &description} {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer(grpc.ForceServerCodec(cborCodec{}))
		server.RegisterService(service, oneImage{})
		go server.Serve(listener)
		defer server.Stop()
		client, err := Dial(func(context.Context) (net.Conn, error) { return net.Dial("unix", socket) })
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()

		if images, err := client.NeededImages(t.Context(), "s1"); err != nil || len(images) != 1 || images[0].Manifest != "s1" {
			t.Errorf("%s manager, current agent: got %v, %v", name, images, err)
		}
		var response neededImagesResponse
		stream, err := client.request(t.Context(), neededImagesMethod, BlobRequest{Session: "s1"}) // encoded alike
		if err == nil {
			err = stream.RecvMsg(&response)
		}
		if err != nil || len(response.Images) != 1 || response.Images[0].Manifest != "s1" {
			t.Errorf("%s manager, earlier agent: got %v, %v", name, response.Images, err)
		}
	}
}
