// Package bytesize formats byte counts in human-readable form.
package bytesize

import "fmt"

// Text formats n in binary units with one decimal place, such as "12.5MiB".
func Text(n int64) string {
	const unit = 1024
	if n < unit {
		return fmt.Sprintf("%dB", n)
	}
	value, exponent := float64(n)/unit, 0
	for value >= unit && exponent < 4 {
		value /= unit
		exponent++
	}
	return fmt.Sprintf("%.1f%ciB", value, "KMGTP"[exponent])
}

// Exact formats n without rounding, such as "1 MiB" or "500 KiB". It is intended for limits.
func Exact(n int64) string {
	switch {
	case n >= 1<<20 && n%(1<<20) == 0:
		return fmt.Sprintf("%d MiB", n>>20)
	case n >= 1<<10 && n%(1<<10) == 0:
		return fmt.Sprintf("%d KiB", n>>10)
	}
	return fmt.Sprintf("%d bytes", n)
}

// Limit rounds n up to a memory limit as one would write it in a Compose file, such as "384M" or "2G".
func Limit(n int64) string {
	step := int64(16) // MiB; at most a quarter of a large limit
	for step<<23 <= n {
		step *= 2
	}
	mib := (max(n, 1) + step<<20 - 1) / (step << 20) * step
	if mib%1024 == 0 {
		return fmt.Sprintf("%dG", mib/1024)
	}
	return fmt.Sprintf("%dM", mib)
}
