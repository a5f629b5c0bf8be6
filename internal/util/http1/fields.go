// Package http1 parses and serializes HTTP/1.1 messages (RFC 9112). To prevent request smuggling,
// it rejects requests that another server could parse differently, such as those with conflicting
// lengths, mixed line endings or invalid field names. It does not open connections or enforce
// timeouts.
package http1

// Field is a header or trailer field.
type Field struct{ Name, Value string }

// Fields is a list of fields in wire order. Names are case-insensitive.
type Fields []Field

// Get returns the value of the first field with the given name, or "" if there is none.
func (f Fields) Get(name string) string {
	for i := range f {
		if EqualFold(f[i].Name, name) {
			return f[i].Value
		}
	}
	return ""
}

// Has reports whether a field with the given name is present.
func (f Fields) Has(name string) bool {
	for i := range f {
		if EqualFold(f[i].Name, name) {
			return true
		}
	}
	return false
}

// Add appends a field.
func (f *Fields) Add(name, value string) { *f = append(*f, Field{name, value}) }

// Set replaces all fields with the given name by a single field with the given value.
func (f *Fields) Set(name, value string) {
	for i := range *f {
		if EqualFold((*f)[i].Name, name) {
			(*f)[i].Value = value
			rest := (*f)[i+1:]
			rest.Remove(name)
			*f = (*f)[:i+1+len(rest)]
			return
		}
	}
	f.Add(name, value)
}

// Remove removes all fields with the given name.
func (f *Fields) Remove(name string) {
	f.RemoveIf(func(other string) bool { return EqualFold(other, name) })
}

// RemoveIf removes the fields for which remove returns true.
func (f *Fields) RemoveIf(remove func(name string) bool) {
	kept := (*f)[:0]
	for _, field := range *f {
		if !remove(field.Name) {
			kept = append(kept, field)
		}
	}
	*f = kept
}

// EqualFold reports whether a and b are equal under ASCII case folding.
func EqualFold(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if a[i] != b[i] && lower[a[i]] != lower[b[i]] {
			return false
		}
	}
	return true
}

// EqualCGI reports whether a and b map to the same CGI environment variable. It ignores case and
// treats "_" as "-", so "X_Real_IP" equals "X-Real-Ip".
func EqualCGI(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if a[i] != b[i] && foldCGI(a[i]) != foldCGI(b[i]) {
			return false
		}
	}
	return true
}

func foldCGI(c byte) byte {
	if c == '_' {
		return '-'
	}
	return lower[c]
}

// EachToken calls fn for each element of a comma-separated list such as "close, Upgrade".
func EachToken(list string, fn func(token string)) {
	for start := 0; start <= len(list); {
		end := start
		for end < len(list) && list[end] != ',' {
			end++
		}
		if token := trim(list[start:end]); token != "" {
			fn(token)
		}
		start = end + 1
	}
}

// HasToken reports whether a comma-separated list contains token, ignoring case.
func HasToken(list, token string) (found bool) {
	EachToken(list, func(t string) { found = found || EqualFold(t, token) })
	return found
}

func trim(s string) string {
	for s != "" && (s[0] == ' ' || s[0] == '\t') {
		s = s[1:]
	}
	for s != "" && (s[len(s)-1] == ' ' || s[len(s)-1] == '\t') {
		s = s[:len(s)-1]
	}
	return s
}

// Lookup tables indexed by byte: its lower-case form, whether it is valid in a token (RFC 9110,
// section 5.6.2), and whether it is valid in a Host header.
var lower, token, hostByte = tables()

func tables() (lower [256]byte, token, hostByte [256]bool) {
	for i := range 256 {
		c := byte(i)
		upper := c >= 'A' && c <= 'Z'
		lower[i] = c
		if upper {
			lower[i] = c + 'a' - 'A'
		}
		token[i] = upper || c >= 'a' && c <= 'z' || c >= '0' && c <= '9'
		hostByte[i] = token[i]
	}
	for _, c := range "!#$%&'*+-.^_`|~" {
		token[c] = true
	}
	for _, c := range "-._~%!$&'()*+,;=:[]" {
		hostByte[c] = true
	}
	return lower, token, hostByte
}

func isToken(s string) bool {
	for i := range len(s) {
		if !token[s[i]] {
			return false
		}
	}
	return s != ""
}
