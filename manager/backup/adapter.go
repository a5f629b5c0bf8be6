package backup

import (
	"io"

	"github.com/gitswarm/gitswarm/swarm"
)

// receiveImage passes a blob to a Receiver that takes images, and otherwise skips it. Receiver is
// released and cannot gain the method.
func receiveImage(to Receiver, digest swarm.Digest, content io.Reader) error {
	if images, ok := to.(ImageReceiver); ok {
		return images.ImageBlob(digest, content)
	}
	_, err := io.Copy(io.Discard, content)
	return err
}
