package main

import (
	"bytes"
	"io"
)

// minMaskedLine keeps lines such as "{" in a multi-line secret from being masked everywhere.
const minMaskedLine = 4

// masker replaces secrets in a step's output, also when they are split across writes. Each line of
// a secret is masked by itself, because tools indent or prefix what they print.
type masker struct {
	out     io.Writer
	values  [][]byte
	longest int

	pending []byte
	secret  []bool // for each byte of pending
	masking bool   // the last byte written was secret
}

func newMasker(out io.Writer, secrets map[string][]byte) *masker {
	m := &masker{out: out}
	for _, secret := range secrets {
		secret = bytes.TrimSpace(secret)
		for line := range bytes.Lines(secret) {
			if line = bytes.TrimSpace(line); len(line) >= min(minMaskedLine, len(secret)) {
				m.values, m.longest = append(m.values, line), max(m.longest, len(line))
			}
		}
	}
	return m
}

func (m *masker) Write(data []byte) (int, error) {
	if len(m.values) == 0 {
		return m.out.Write(data)
	}
	m.pending, m.secret = append(m.pending, data...), append(m.secret, make([]bool, len(data))...)
	for _, value := range m.values {
		for end := 0; ; {
			i := bytes.Index(m.pending[end:], value)
			if i < 0 {
				break
			}
			end += i
			for range value {
				m.secret[end] = true
				end++
			}
		}
	}
	// Hold back what could be the beginning of a secret.
	return len(data), m.flush(max(bytes.LastIndexByte(m.pending, '\n')+1, len(m.pending)-m.longest))
}

func (m *masker) Close() error { return m.flush(len(m.pending)) }

func (m *masker) flush(n int) error {
	var text []byte
	for i, secret := range m.secret[:n] {
		if !secret {
			text = append(text, m.pending[i])
		} else if !m.masking {
			text = append(text, "***"...)
		}
		m.masking = secret
	}
	m.pending, m.secret = m.pending[n:], m.secret[n:]
	_, err := m.out.Write(text)
	return err
}
