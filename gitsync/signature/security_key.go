package signature

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"golang.org/x/crypto/ssh"
)

// securityKey is a FIDO key whose signatures count without the user presence flag, as they do
// for git: keys made with no-touch-required never set it. x/crypto/ssh insists on the flag.
type securityKey struct {
	ssh.PublicKey               // as it is in the signature; may be a certificate
	plain         ssh.PublicKey // the ordinary key with the same public value
	application   string
}

// withoutTouch returns a securityKey for a FIDO key or its certificate, and any other key unchanged.
func withoutTouch(key ssh.PublicKey) ssh.PublicKey {
	signer := key
	if cert, ok := key.(*ssh.Certificate); ok {
		signer = cert.Key
	}
	var application string
	switch signer.Type() {
	case ssh.KeyAlgoSKED25519:
		var fields struct{ Type, Key, Application string }
		_ = ssh.Unmarshal(signer.Marshal(), &fields) // the library wrote it
		application = fields.Application
	case ssh.KeyAlgoSKECDSA256:
		var fields struct{ Type, Curve, Key, Application string }
		_ = ssh.Unmarshal(signer.Marshal(), &fields) // likewise
		application = fields.Application
	default:
		return key
	}
	public, ok := signer.(ssh.CryptoPublicKey)
	if !ok {
		return key
	}
	plain, err := ssh.NewPublicKey(public.CryptoPublicKey())
	if err != nil {
		return key
	}
	return securityKey{key, plain, application}
}

// Verify checks what an authenticator signs: see PROTOCOL.u2f of OpenSSH.
func (k securityKey) Verify(data []byte, signature *ssh.Signature) error {
	const flagsAndCounter = 1 + 4 // bytes
	if signature.Format != "sk-"+k.plain.Type()+"@openssh.com" || len(signature.Rest) != flagsAndCounter {
		return fmt.Errorf("a signature of type %s is not one of a %s key", signature.Format, k.Type())
	}
	application, message := sha256.Sum256([]byte(k.application)), sha256.Sum256(data)
	return k.plain.Verify(slices.Concat(application[:], signature.Rest, message[:]), &ssh.Signature{Format: k.plain.Type(), Blob: signature.Blob})
}
