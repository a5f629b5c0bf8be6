package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxImportFile = 3 * swarm.MaxKVTotalSize // base64 in UTF-16

	// A request of an import ends with the key that reaches this size. Its JSON is at most six times
	// larger, which stays below the API's limit.
	importBatchSize = 1 << 20
)

func exportCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "export STACK [PREFIX]", Short: "Print keys and values as JSON", Args: stackAnd(0, 1),
		Long: "Print a consistent snapshot of a stack's keys in the JSON format of `consul kv export`. Values are\n" +
			"base64-encoded, not encrypted. Sessions and locks are not exported.",
		Example: "  gitswarm kv export shop > keys.json\n  gitswarm kv export shop config/",
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			response, err := client.Send(cmd.Context(), http.MethodGet, pathOf(args[0], "keys/export"), url.Values{"prefix": {optional(args, 1)}}, nil, nil)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if _, err := io.Copy(cli.Raw(a.Stdout), response.Body); err != nil {
				return fmt.Errorf("the export is incomplete: %w", err)
			}
			return nil
		},
	}
}

func importCommand(a *cli.App) *cobra.Command {
	return a.OutputFlag(cli.WarnIfUnknown(&cobra.Command{
		Use: "import STACK FILE", Short: "Write the keys of an export", Args: stackAnd(1, 1),
		Long: "Write the keys of a file from `gitswarm kv export` or `consul kv export`. If FILE is -, the command reads\n" +
			"standard input. Keys of the same name are replaced, and other keys stay. The stack does not have to exist yet.\n\n" +
			"The command checks the whole file and the size limits before it writes. The writes are not atomic: if the\n" +
			"import is interrupted, run it again.",
		Example: "  gitswarm kv import shop keys.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := a.ReadFile(args[1], maxImportFile)
			if err != nil {
				return err
			}
			name := cli.Pick(args[1] == "-", "standard input", args[1])
			pairs, err := parseExport(data)
			if err != nil {
				return fmt.Errorf("%s: %w\nnothing was imported", name, err)
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			current, err := currentKeys(cmd.Context(), client, args[0])
			if err != nil {
				return err
			}
			ordered, replaced, err := planImport(pairs, current)
			if err != nil {
				return fmt.Errorf("%s: %w\nnothing was imported", name, err)
			}
			done, err := writeBatches(cmd.Context(), client, args[0], ordered)
			if err != nil {
				return err
			}
			done.Text = fmt.Sprintf("imported %s into %s: %d new, %d replaced", cli.Plural(len(pairs), "key"), args[0], len(pairs)-replaced, replaced)
			return showDone(a, done)
		},
	}), "json", "yaml")
}

// currentKeys returns a stack's keys and limits, also if the stack does not exist yet.
func currentKeys(ctx context.Context, client *cli.Client, stack string) (control.KVKeys, error) {
	current, err := listKeys(ctx, client, stack, url.Values{})
	if failed, ok := errors.AsType[*failure.Failure](err); !ok || failed.Status != http.StatusNotFound {
		return current, err
	}
	var cluster control.Cluster
	if client.Get(ctx, "/v1/cluster", nil, &cluster) != nil || cluster.KVTotalSize == 0 {
		return current, err // the token is limited to other stacks, or the managers are older
	}
	current.Usage.Limits.ValueSize, current.Usage.Limits.TotalSize = cluster.KVValueSize, cluster.KVTotalSize
	return current, nil
}

func sizeOf(pair control.KVPair) int64 { return (&kv.Entry{Key: pair.Key, Value: pair.Value}).Size() }

// planImport checks the limits and counts the keys that exist. It puts the keys that do not grow first,
// so that an import whose result fits also fits at every step.
func planImport(pairs []filePair, current control.KVKeys) (ordered []control.KVPair, replaced int, _ error) {
	limits, total := current.Usage.Limits, current.Usage.Size
	var growing []control.KVPair
	valueSizes := make(map[string]int, len(current.Keys))
	for _, key := range current.Keys {
		valueSizes[key.Key] = key.Size
	}
	for _, pair := range pairs {
		growth := sizeOf(pair.KVPair)
		if size, exists := valueSizes[pair.Key]; exists {
			growth, replaced = int64(len(pair.Value)-size), replaced+1
		}
		total += growth
		switch {
		case int64(len(pair.Value)) > limits.ValueSize:
			return nil, 0, fmt.Errorf("line %d: the value of key %q has %d bytes, and the limit is %s; remove the key%s", pair.line, pair.Key, len(pair.Value),
				bytesize.Exact(limits.ValueSize), cli.Pick(len(pair.Value) > swarm.MaxKVValueSize, "", ", or run `gitswarm cluster set --kv-value-size 512k`"))
		case growth > 0:
			growing = append(growing, pair.KVPair)
		default:
			ordered = append(ordered, pair.KVPair)
		}
	}
	if total > limits.TotalSize && len(growing) > 0 {
		return nil, 0, fmt.Errorf("the stack's keys would use %s, and the limit is %s; import fewer keys%s", bytesize.Text(total), bytesize.Exact(limits.TotalSize),
			cli.Pick(total > swarm.MaxKVTotalSize, "", fmt.Sprintf(", or run `gitswarm cluster set --kv-total-size %dm`", min(2*total, swarm.MaxKVTotalSize-1)>>20+1)))
	}
	return slices.Concat(ordered, growing), replaced, nil
}

// writeBatches returns the response to the last request.
func writeBatches(ctx context.Context, client *cli.Client, stack string, pairs []control.KVPair) (done control.Done, _ error) {
	for written := 0; written < len(pairs); {
		end := written
		for size := int64(0); end < len(pairs) && size < importBatchSize; end++ {
			size += sizeOf(pairs[end])
		}
		if err := client.Post(ctx, pathOf(stack, "keys"), control.PutKeysRequest{Keys: pairs[written:end]}, &done); err != nil {
			if failed, ok := errors.AsType[*failure.Failure](err); ok && written == 0 && failed.Status == http.StatusForbidden {
				return done, err
			}
			// The cause is not wrapped, because a canceled command prints no error.
			return done, fmt.Errorf("import stopped: %s\n%d of %d keys were written, and up to %d more may have been; run the command again to write all of them",
				cli.Pick(ctx.Err() != nil, "interrupted", err.Error()), written, len(pairs), end-written)
		}
		written = end
	}
	return done, nil
}
