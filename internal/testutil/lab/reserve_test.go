package lab

import (
	"crypto/rand"
	"slices"
	"testing"
)

func TestReserveReturnsEachNumberOnce(t *testing.T) {
	resource := rand.Text()
	var numbers []int
	for range 5 {
		number, release, err := Reserve(resource, 5)
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		numbers = append(numbers, number)
	}
	if slices.Sort(numbers); !slices.Equal(numbers, []int{0, 1, 2, 3, 4}) {
		t.Errorf("reserved %v", numbers)
	}
	if number, _, err := Reserve(resource, 5); err == nil {
		t.Errorf("reserved %d again", number)
	}
}
