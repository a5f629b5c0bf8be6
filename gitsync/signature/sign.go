package signature

import (
	"bytes"
	"fmt"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// Sign returns the armored SSH signature of an unsigned commit object.
func Sign(key ssh.Signer, commit []byte) (string, error) {
	signature, err := sshsig.Sign(bytes.NewReader(commit), key, sshsig.HashSHA512, namespace)
	if err != nil {
		return "", fmt.Errorf("sign commit: %w", err)
	}
	return string(sshsig.Armor(signature)), nil
}
