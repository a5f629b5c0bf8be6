package console

import (
	"os"
	"os/exec"
	"testing"
)

func TestIdlePipeHasNoInputButAPipelineHas(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if HasInput(r) {
		t.Error("an idle pipe has input")
	}

	slow := exec.CommandContext(t.Context(), "sleep", "600")
	slow.Stdout = w
	if err := slow.Start(); err != nil {
		t.Fatal(err)
	}
	if !HasInput(r) {
		t.Error("the output of a slow command is no input")
	}
	_ = slow.Process.Kill()
	_ = slow.Wait()

	if _, err := w.WriteString("x"); err != nil || !HasInput(r) {
		t.Errorf("a pipe with data has no input: %v", err)
	}
}
