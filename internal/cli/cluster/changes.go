package cluster

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

var (
	notSettings  = []string{"output", "host", "context", "env", "force"}
	sizeSettings = []string{"build-memory", "build-disk", "build-cache", "build-write-rate", "kv-value-size", "kv-total-size"}
	fileSettings = []string{"commit-signers", "policies"} // a change need not show in their summaries
)

// change reads the settings at path, and then posts a request to change them.
func change(ctx context.Context, a *cli.App, path string, request, before, after any) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	if err := client.Get(ctx, path, nil, before); err != nil {
		return err
	}
	return client.Post(ctx, path, request, after)
}

// writeSettings prints the old and new value of each setting that a flag has set. The values are the
// fields of that name in two structs. Credentials have no field.
func writeSettings(a *cli.App, flags *pflag.FlagSet, before, after any) {
	flags.Visit(func(flag *pflag.Flag) {
		from, to := setting(before, flag.Name), setting(after, flag.Name)
		text := from + " → " + to
		switch {
		case slices.Contains(notSettings, flag.Name):
			return
		case from != to:
		case to == "" || slices.Contains(fileSettings, flag.Name):
			text = cli.Pick(flag.Value.String() == "", "not set", "updated")
		case flag.Name == "encrypt-traffic": // it has changed the networks, even if the default stays
			text = to + ", also for the existing networks"
		default:
			text = to + " (unchanged)"
		}
		fmt.Fprintf(a.Stdout, "%s: %s\n", flag.Name, text)
	})
}

// setting formats the field that a flag sets, or returns "" if there is none.
func setting(settings any, flag string) string {
	name := strings.ReplaceAll(flag, "-", "")
	field := reflect.ValueOf(settings).FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
	switch {
	case !field.IsValid():
		return ""
	case field.Kind() == reflect.Bool:
		return onOff(field.Bool())
	case field.IsZero():
		return "not set"
	case flag == "policies":
		return "set"
	case slices.Contains(sizeSettings, flag):
		return bytesize.Text(field.Int())
	}
	if list, ok := field.Interface().([]string); ok {
		return strings.Join(list, ", ")
	}
	return fmt.Sprint(field.Interface())
}
