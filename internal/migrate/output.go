package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/migrate/credentials"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
)

// finish removes the credentials from repository, validates it, writes it to dir and prints the
// remaining manual steps.
func finish(ctx context.Context, a *cli.App, repository translate.Repository, dir string, overwrite bool) error {
	if len(repository.Stacks) == 0 {
		return errors.New("nothing to import: no stacks or Compose projects are running in Docker")
	}
	if err := credentials.Remove(&repository); err != nil {
		return err
	}
	if err := validate(ctx, &repository); err != nil {
		return fmt.Errorf("validate the generated files: %w", err)
	}
	all := append(repository.Files, translate.File{Path: "README.md", Data: []byte(repository.Readme())})
	if err := write(dir, all, overwrite); err != nil {
		return err
	}
	fmt.Fprint(a.Stdout, repository.Report())
	fmt.Fprintf(a.Stdout, "%s written to %s: %s\n", cli.Plural(len(repository.Stacks), "stack"), dir, strings.Join(repository.Stacks, ", "))
	return nil
}

// write writes the files to dir. Unless overwrite is set, it writes nothing if any existing file
// has different content. Existing encrypted files are always kept, because encryption is not
// deterministic, and plaintext must not replace a file that git tracks. Files are accessible only to
// their owner, since some contain passwords.
func write(dir string, all []translate.File, overwrite bool) error {
	var toWrite []translate.File
	var conflicts []string
	for _, file := range all {
		existing, err := os.ReadFile(filepath.Join(dir, file.Path))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			toWrite = append(toWrite, file)
		case err != nil:
			return fmt.Errorf("write %s: %w", dir, err)
		case bytes.Equal(existing, file.Data) || strings.HasSuffix(file.Path, ".age") || sops.Recognise(existing):
		default:
			conflicts = append(conflicts, file.Path)
			toWrite = append(toWrite, file)
		}
	}
	if len(conflicts) > 0 && !overwrite {
		return fmt.Errorf("%s already contains these files with different content: %s; choose another directory, or replace them with --overwrite", dir, strings.Join(conflicts, ", "))
	}
	for _, file := range toWrite {
		name := filepath.Join(dir, file.Path)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return fmt.Errorf("write %s: %w", dir, err)
		}
		if err := os.WriteFile(name, file.Data, 0o600|file.Executable); err != nil {
			return fmt.Errorf("write %s: %w", dir, err)
		}
	}
	return nil
}
