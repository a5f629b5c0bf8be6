package backupkey

import "strings"

// encodeIdentity returns a secret key in age's text form, which is upper-case Bech32 (BIP 173). Package age
// accepts a key in no other form.
func encodeIdentity(scalar []byte) string {
	const prefix, alphabet = "age-secret-key-", "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
	groups := make([]byte, (len(scalar)*8+4)/5)
	for bit := range len(scalar) * 8 {
		groups[bit/5] |= (scalar[bit/8] >> (7 - bit%8) & 1) << (4 - bit%5)
	}
	checked := make([]byte, 2*len(prefix)+1)
	for i, c := range []byte(prefix) {
		checked[i], checked[len(prefix)+1+i] = c>>5, c&31
	}
	checksum := polymod(append(append(checked, groups...), 0, 0, 0, 0, 0, 0)) ^ 1
	for shift := 25; shift >= 0; shift -= 5 {
		groups = append(groups, byte(checksum>>shift&31))
	}
	for i, group := range groups {
		groups[i] = alphabet[group]
	}
	return strings.ToUpper(prefix + "1" + string(groups))
}

func polymod(values []byte) uint32 {
	sum := uint32(1)
	for _, value := range values {
		top := sum >> 25
		sum = sum&0x1ffffff<<5 ^ uint32(value)
		for i, generator := range [...]uint32{0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3} {
			if top>>i&1 == 1 {
				sum ^= generator
			}
		}
	}
	return sum
}
