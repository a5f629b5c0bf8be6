package secret

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/gitrepo"
	"github.com/gitswarm/gitswarm/internal/control"
)

// encryptFlags choose the recipients and the format of a new encrypted file.
type encryptFlags struct {
	environment, regex string
	recipients         []string
	offline, binary    bool
	replace            bool
}

func (f *encryptFlags) add(cmd *cobra.Command) {
	environmentFlag(cmd, &f.environment)
	flags := cmd.Flags()
	flags.StringSliceVarP(&f.recipients, "recipient", "r", nil, "additional age public key to encrypt for")
	flags.BoolVar(&f.offline, "offline", false, "do not ask the cluster for its public key; pass that with --recipient")
	flags.BoolVar(&f.binary, "binary", false, "encrypt the file as a whole and keep every byte, instead of value by value")
	flags.StringVar(&f.regex, "encrypted-regex", "", "encrypt only the values under keys that match this regular expression")
	flags.BoolVar(&f.replace, "replace", false, "drop the recipients of an encrypted file, and encrypt it with a new data key")
	cmd.MarkFlagsMutuallyExclusive("offline", "environment")
	cmd.MarkFlagsMutuallyExclusive("binary", "encrypted-regex")
}

func encryptCommand(a *cli.App) *cobra.Command {
	var flags encryptFlags
	cmd := &cobra.Command{
		Use: "encrypt FILE…", Short: "Encrypt files in place, so that you can commit them", Args: cobra.MinimumNArgs(1),
		Long: "Encrypt files in place, in the format of sops, or of age if the name ends in .age. The content never\n" +
			"leaves this machine.\n\n" +
			"A file is encrypted for your personal key, which is created if you have none, for each --recipient, and\n" +
			"for the first of these that applies: the key of --env, the keys in .sops.yaml, the cluster's key.\n\n" +
			"A file that is already encrypted keeps its recipients and gains each --recipient. With --replace, it is\n" +
			"encrypted like a new file instead.",
		Example: "  gitswarm secret encrypt shop/app.env\n  gitswarm secret encrypt shop/prod.env --env production\n" +
			"  gitswarm secret encrypt shop/app.env --recipient $TEAMMATE_KEY",
		RunE: func(cmd *cobra.Command, args []string) error {
			var errs []error
			for _, name := range args {
				errs = append(errs, encryptFile(cmd.Context(), a, name, flags))
			}
			return errors.Join(errs...)
		},
	}
	flags.add(cmd)
	return cmd
}

func encryptFile(ctx context.Context, a *cli.App, name string, flags encryptFlags) error {
	file, err := readSecretFile(name)
	switch {
	case err != nil:
		return err
	case !file.exists:
		return fmt.Errorf("%s does not exist; create it with `gitswarm secret edit %s`", name, name)
	case sops.Recognise(file.data):
		return changeRecipients(ctx, a, file, flags)
	}
	doc, err := flags.newDocument(ctx, a, name, sops.Options{})
	if err != nil {
		return err
	}
	if err := file.save(a.Stdout, doc, file.data); err != nil {
		return err
	}
	ignored, committed := gitrepo.FileState(ctx, file.target)
	if ignored {
		fmt.Fprintf(a.Stderr, "note: git ignores %s; add it with `git add --force`\n", name)
	}
	if committed {
		fmt.Fprintf(a.Stderr, "warning: git's history has earlier versions of %s; change any secret that was committed in plaintext\n", name)
	}
	return nil
}

func changeRecipients(ctx context.Context, a *cli.App, file secretFile, flags encryptFlags) error {
	doc, content, err := flags.documentFor(ctx, a, file)
	if err != nil {
		return err
	}
	return file.save(a.Stdout, doc, content)
}

// documentFor returns the content of an encrypted file, and the document that encrypts its next version.
func (f encryptFlags) documentFor(ctx context.Context, a *cli.App, file secretFile) (*sops.Document, []byte, error) {
	old, err := file.open()
	if err != nil {
		return nil, nil, err
	}
	if !f.replace {
		return old, old.Plaintext, f.addRecipients(file.name, old)
	}
	doc, err := f.newDocument(ctx, a, file.name, old.Options())
	return doc, old.Plaintext, err
}

// addRecipients adds only recipients that the user named: adding the cluster's key would expose one
// environment's file to all others.
func (f encryptFlags) addRecipients(name string, doc *sops.Document) error {
	if f.environment != "" || f.binary || f.regex != "" {
		return fmt.Errorf("%s is already encrypted and keeps its keys and format; omit --env, --binary and --encrypted-regex, or pass --replace", name)
	}
	if err := doc.AddRecipients(f.recipients); err != nil {
		return fmt.Errorf("%s %w", name, err)
	}
	return nil
}

// newDocument chooses a file's recipients and lists them. The format defaults to the previous one.
func (f encryptFlags) newDocument(ctx context.Context, a *cli.App, name string, previous sops.Options) (*sops.Document, error) {
	opts, origin, err := creationRule(name)
	if err != nil {
		return nil, err
	}
	if f.environment != "" || len(opts.Recipients) == 0 && !f.offline {
		if opts.Recipients, origin, err = clusterRecipient(ctx, a, f.environment); err != nil {
			return nil, err
		}
	}
	own, err := ensurePersonalKeys(a)
	if err != nil {
		return nil, err
	}
	origins := slices.Concat(slices.Repeat([]string{origin}, len(opts.Recipients)), slices.Repeat([]string{"--recipient"}, len(f.recipients)))
	opts.Recipients = append(opts.Recipients, f.recipients...)
	if !slices.ContainsFunc(own, func(key sops.Key) bool { return slices.Contains(opts.Recipients, key.Recipient()) }) {
		opts.Recipients, origins = append(opts.Recipients, own[0].Recipient()), append(origins, "you")
	}
	if opts.Binary = f.binary || previous.Binary; f.regex != "" {
		opts.Binary, opts.Settings = false, map[string]string{"encrypted_regex": f.regex}
	} else if len(previous.Settings) > 0 {
		opts.Settings = previous.Settings
	}
	doc, err := sops.New(name, opts)
	if err != nil {
		return nil, fmt.Errorf("%s %w", name, err)
	}
	for i, recipient := range opts.Recipients {
		fmt.Fprintf(a.Stderr, "recipient %s (%s)\n", recipient, origins[i])
	}
	return doc, nil
}

// The name of the previews' key, and the warning that goes with it.
const (
	previews        = "previews"
	previewsWarning = "warning: any pull request can read files that are encrypted for previews; use this key only for test values"
)

// clusterRecipient returns the current public key of the cluster or an environment, and a label.
func clusterRecipient(ctx context.Context, a *cli.App, environment string) ([]string, string, error) {
	query, label := url.Values{}, "the cluster"
	if environment != "" {
		query.Set("environment", environment)
		label = "environment " + environment
	}
	var keys []control.Recipient
	err := a.Call(ctx, http.MethodGet, "/v1/recipients", query, nil, "", &keys)
	if err == nil && len(keys) == 0 {
		err = errors.New("it has none")
	}
	if err != nil {
		return nil, "", fmt.Errorf("get the public key of %s: %w\nto encrypt without the cluster, pass --offline --recipient KEY", label, err)
	}
	if environment == previews {
		fmt.Fprintln(a.Stderr, previewsWarning)
	}
	return []string{keys[0].Recipient}, label, nil
}
