package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

// A bucket is a run's prefix on the S3 server that all runs share. The nodes reach the server
// through a proxy on their own network, so an outage affects one run, and not its checks.
type bucket struct {
	server *seaweed.Server
	prefix string
	port   string // of the proxy
	close  func()
	key    []age.Identity
}

// openBucket makes a new prefix the cluster's backup target.
func openBucket(ctx context.Context, server *seaweed.Server, cluster *lab.Cluster, manager *node) (*bucket, error) {
	address, stop, err := cluster.Forward(strings.TrimPrefix(server.Endpoint, "http://"))
	if err != nil {
		return nil, err
	}
	b := &bucket{server: server, prefix: strings.ToLower(rand.Text()), close: stop}
	_, b.port, _ = strings.Cut(address, ":")

	output, exit := manager.RunWith(ctx, strings.NewReader(strings.Join(server.Env(), "\n")),
		"backup-target", "add", "s3", "s3://"+seaweed.Bucket+"/"+b.prefix, "--endpoint", "http://"+address, "--credentials-file", "-")
	if exit == 0 {
		output, exit = manager.Run(ctx, "backup-target", "key", "s3")
	}
	if b.key, err = age.ParseIdentities(strings.NewReader(output)); exit != 0 || err != nil {
		b.close()
		return nil, fmt.Errorf("add the backup target: exit %d: %s", exit, output)
	}
	return b, nil
}

// backups returns the keys of the volume's backups by their IDs, without those of recovery windows.
func (b *bucket) backups(ctx context.Context) (map[string]string, error) {
	dir := b.prefix + "/volumes/" + volume + "/"
	keys, err := b.server.Keys(ctx, seaweed.Bucket, dir)
	byID := map[string]string{}
	for _, key := range keys {
		if id, extension, _ := strings.Cut(strings.TrimPrefix(key, dir), "."); strings.HasSuffix(extension, ".zst.age") && !strings.Contains(id, "/") {
			byID[id] = key
		}
	}
	return byID, err
}

// decode checks that an object can be decrypted and decompressed. It returns the backup's
// contents: a plain dump, or a compressed archive.
func (b *bucket) decode(object []byte, archive bool) ([]byte, error) {
	decrypted, err := age.Decrypt(bytes.NewReader(object), b.key...)
	if err != nil {
		return nil, err
	}
	var compressed bytes.Buffer
	plain, err := zstd.NewReader(io.TeeReader(decrypted, &compressed), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	data, err := io.ReadAll(plain)
	if archive {
		data = compressed.Bytes()
	}
	return data, err
}
