package sops

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// metadata is the section that sops appends to an encrypted file.
type metadata struct {
	age              []encryptedKey
	otherKeyTypes    []string // labels of the non-age key types that the file is encrypted for
	groups           bool     // the data key is split across key groups, so one key is not enough
	mac              string
	modified         string // lastmodified; additional authenticated data of the MAC
	macOnlyEncrypted bool   // the MAC covers only the encrypted values
	rule             rule
}

// encryptedKey is the data key, encrypted for one recipient.
type encryptedKey struct{ recipient, enc string }

// rule reports whether sops encrypts the value at a key path. The rule is nil if the file uses
// comments to select the values to encrypt. Comments are not authenticated, so in that case a value
// counts as encrypted if it has the form ENC[…].
type rule func(path []string) bool

// nonAgeKeyTypes lists the other key types of sops, with their metadata names and display labels.
var nonAgeKeyTypes = []struct{ name, label string }{
	{"pgp", "PGP"}, {"kms", "AWS KMS"}, {"gcp_kms", "Google Cloud KMS"}, {"azure_kv", "Azure Key Vault"},
	{"hc_vault", "HashiCorp Vault"}, {"hckms", "Huawei Cloud KMS"},
}

// maxRecipients is the maximum number of age recipients read from a file.
const maxRecipients = 1000

// parseMetadata parses sops metadata in the flattened form that sops uses for dotenv files, with
// keys such as "age__list_0__map_enc".
func parseMetadata(flat map[string]string) (metadata, error) {
	m := metadata{mac: flat["mac"]}
	modified, err := time.Parse(time.RFC3339, flat["lastmodified"])
	if err != nil {
		return m, errors.New("sops.lastmodified is not a valid timestamp")
	}
	m.modified = modified.Format(time.RFC3339)
	m.macOnlyEncrypted, _ = strconv.ParseBool(flat["mac_only_encrypted"])

	for i := range maxRecipients {
		prefix := fmt.Sprintf("age__list_%d__map_", i)
		enc, ok := flat[prefix+"enc"]
		if !ok {
			break
		}
		m.age = append(m.age, encryptedKey{flat[prefix+"recipient"], enc})
	}
	for name := range flat {
		m.groups = m.groups || strings.HasPrefix(name, "key_groups__list_")
	}
	for _, other := range nonAgeKeyTypes {
		if _, ok := flat[other.name+"__list_0__map_enc"]; ok {
			m.otherKeyTypes = append(m.otherKeyTypes, other.label)
		}
	}
	m.rule, err = parseRule(flat)
	return m, err
}

// hasRule reports whether the metadata has a rule that selects the values to encrypt. Since version
// 3.11, sops writes a rule for every file except binary files. Earlier versions, `sops edit` and
// `sops rotate` write a rule for binary files too.
func hasRule(flat map[string]string) bool {
	for name, value := range flat {
		if value != "" && isRuleSetting(name) {
			return true
		}
	}
	return false
}

func parseRule(flat map[string]string) (rule, error) {
	byComment := flat["encrypted_comment_regex"] != "" || flat["unencrypted_comment_regex"] != ""
	var rules []rule
	for _, name := range []string{"encrypted_suffix", "unencrypted_suffix", "encrypted_regex", "unencrypted_regex"} {
		text := flat[name]
		if text == "" {
			continue
		}
		matches := func(key string) bool { return strings.HasSuffix(key, text) }
		if strings.HasSuffix(name, "_regex") {
			pattern, err := regexp.Compile(text)
			if err != nil {
				return nil, fmt.Errorf("sops.%s is not a valid regular expression", name)
			}
			matches = pattern.MatchString
		}
		encryptOnMatch := strings.HasPrefix(name, "encrypted")
		rules = append(rules, func(path []string) bool { return slices.ContainsFunc(path, matches) == encryptOnMatch })
	}
	switch {
	case len(rules) > 1 || len(rules) == 1 && byComment:
		return nil, errors.New("more than one rule selects the values to encrypt")
	case len(rules) == 1:
		return rules[0], nil
	case byComment:
		return nil, nil
	}
	return func(path []string) bool {
		return !slices.ContainsFunc(path, func(key string) bool { return strings.HasSuffix(key, "_unencrypted") })
	}, nil
}
