package sharing

import "testing"

func TestAllows(t *testing.T) {
	for _, tt := range []struct {
		value, other string
		want         bool
	}{
		{"", "blog", false},
		{"", "", false},
		{"blog", "blog", true},
		{"wiki, blog ,", "blog", true},
		{"blogs", "blog", false},
		{"b*", "blog", false},
		{"*", "blog", true},
	} {
		if got := Allows(map[string]string{Annotation: tt.value}, tt.other); got != tt.want {
			t.Errorf("%q allows %q: %v, want %v", tt.value, tt.other, got, tt.want)
		}
	}
}
