package secret

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
)

func editCommand(a *cli.App) *cobra.Command {
	var flags encryptFlags
	var stdin, resume bool
	cmd := &cobra.Command{
		Use: "edit FILE", Short: "Edit or create an encrypted file", Args: cobra.ExactArgs(1),
		Long: "Decrypt a sops or age file with your personal key, open it in $VISUAL or $EDITOR, and encrypt it again\n" +
			"for the same recipients. If the file does not exist, it is created as by `gitswarm secret encrypt`.\n\n" +
			"With --replace, the recipients are chosen as for a new file. An age file needs this flag, because it\n" +
			"does not list its recipients.\n\n" +
			"If the editor fails or the new content is invalid, the file stays as it was. Your changes are kept in an\n" +
			"encrypted draft, which --recover opens.",
		Example: "  gitswarm secret edit shop/app.env\n  openssl rand -hex 24 | gitswarm secret edit --stdin shop/password",
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := readSecretFile(args[0])
			if err != nil {
				return err
			}
			var doc *sops.Document
			var current []byte
			if file.exists {
				doc, current, err = flags.documentFor(cmd.Context(), a, file)
			} else {
				doc, err = flags.newDocument(cmd.Context(), a, file.name, sops.Options{})
			}
			if err != nil {
				return err
			}
			if err := doc.CheckEditable(); err != nil {
				return fmt.Errorf("%s %w", file.name, err)
			}
			if !stdin {
				return editFile(a, file, doc, current, resume)
			}
			content, err := cli.ReadSecret(a, file.name)
			if err != nil {
				return err
			}
			return saveEdit(a, file, doc, current, content)
		},
	}
	flags.add(cmd)
	cmd.Flags().BoolVar(&stdin, "stdin", false, "read the new content from standard input instead of starting an editor")
	cmd.Flags().BoolVar(&resume, "recover", false, "continue with the changes of an edit that failed")
	cmd.MarkFlagsMutuallyExclusive("stdin", "recover")
	return cmd
}

func saveEdit(a *cli.App, file secretFile, doc *sops.Document, current, content []byte) error {
	if len(content) == 0 && (!file.exists || len(current) > 0) { // what a failed pipeline or a full disk leaves
		return fmt.Errorf("%s was not saved, because the new content is empty", file.name)
	}
	if hasConflict(content) {
		return fmt.Errorf("%s was not saved, because it has changed since your draft: merge both versions and remove the conflict markers", file.name)
	}
	return file.save(a.Stdout, doc, content)
}

func editFile(a *cli.App, file secretFile, doc *sops.Document, current []byte, resume bool) error {
	// Survive a closed terminal long enough to remove the plaintext. Ctrl-C is left to the editor.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGHUP, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGPIPE)
	defer stop()
	draft, content, err := openDraft(file, current, resume)
	if err != nil {
		return err
	}
	temp, err := writeTemp(filepath.Base(file.name), content)
	if err != nil {
		return err
	}
	err = runEditor(ctx, a, temp)
	edited, readErr := readSecretFile(temp)
	if err = cmp.Or(err, readErr); err == nil {
		err = saveEdit(a, file, doc, current, edited.data)
	}
	switch {
	case err == nil:
		os.Remove(draft.target)
	case len(edited.data) > 0 && !bytes.Equal(edited.data, current):
		if draftErr := saveDraft(a, draft, current, edited.data); draftErr != nil {
			return fmt.Errorf("%w\nsave a draft: %w\nyour changes remain in plaintext in %s", err, draftErr, temp)
		}
		err = fmt.Errorf("%w\nyour changes are in an encrypted draft; to continue, repeat the command with --recover", err)
	}
	return errors.Join(err, os.RemoveAll(filepath.Dir(temp)))
}

// writeTemp writes a file to a private directory, in memory if possible. The directory also catches
// the editor's swap and backup files.
func writeTemp(name string, content []byte) (string, error) {
	dir, err := os.MkdirTemp(cmp.Or(os.Getenv("XDG_RUNTIME_DIR"), "/dev/shm"), "gitswarm-edit-")
	if err != nil {
		if dir, err = os.MkdirTemp("", "gitswarm-edit-"); err != nil {
			return "", err
		}
	}
	name = filepath.Join(dir, name)
	if err = os.WriteFile(name, content, 0o600); err != nil {
		os.RemoveAll(dir)
	}
	return name, err
}

func runEditor(ctx context.Context, a *cli.App, file string) error {
	editor, err := editorCommand()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, editor[0], append(editor[1:], file)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.Stdin, os.Stdout, cli.Raw(a.Stderr)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets it restore the terminal
	cmd.WaitDelay = 5 * time.Second
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("the editor %s failed: %v", editor[0], err.Error()) // a wrapped cancellation would not be printed
	}
	return nil
}

func editorCommand() ([]string, error) {
	editor := strings.TrimSpace(cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR")))
	candidates := []string{editor} // a path can contain spaces
	if editor == "" {
		candidates = []string{"editor", "nano", "vi", "notepad"}
	}
	for _, name := range candidates {
		if _, err := exec.LookPath(name); err == nil {
			return []string{name}, nil
		}
	}
	if runtime.GOOS == "windows" {
		editor = filepath.ToSlash(editor)
	}
	words, err := shellwords.Split(editor)
	if err != nil || len(words) == 0 {
		return nil, errors.New("no editor found; set EDITOR to a command such as nano or \"code --wait\", or pass --stdin")
	}
	return words, nil
}
