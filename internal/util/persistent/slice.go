package persistent

import (
	"slices"
)

// Changed compares two sorted slices and returns the elements that were removed and those that were
// added. A modified element appears in both results.
func Changed[T any](old, current []T, order func(a, b T) int, equal func(a, b T) bool) (removed, added []T) {
	if Same(old, current) {
		return nil, nil
	}
	for len(old) > 0 && len(current) > 0 {
		switch first := order(old[0], current[0]); {
		case first < 0:
			removed, old = append(removed, old[0]), old[1:]
		case first > 0:
			added, current = append(added, current[0]), current[1:]
		default:
			if !equal(old[0], current[0]) {
				removed, added = append(removed, old[0]), append(added, current[0])
			}
			old, current = old[1:], current[1:]
		}
	}
	return append(removed, old...), append(added, current...)
}

// Sorted returns the slice itself if it is already sorted, and a sorted copy otherwise. Data from
// managers and agents is normally sorted already.
func Sorted[T any](all []T, order func(a, b T) int) []T {
	if slices.IsSortedFunc(all, order) {
		return all
	}
	return slices.SortedFunc(slices.Values(all), order)
}

// Same reports whether a and b are the same slice, with the same length and backing array.
func Same[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
