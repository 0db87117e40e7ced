package published

import "testing"

func TestAllowance(t *testing.T) {
	for _, c := range []struct{ has, wants, lacks string }{
		{"", "80, 80/TCP,53/udp", "80/tcp,53/udp"},
		{"53", "53/tcp,53/udp", "53/udp"},
		{"5000-5010", "5000,5005-5010,5010-5011", "5010-5011/tcp"},
	} {
		has, _ := ParseAllowance(c.has)
		wants, err := ParseAllowance(c.wants)
		if got := has.Lacks(wants).String(); err != nil || got != c.lacks {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
	for _, wrong := range []string{"0", "*", "80,65536", "90-80", "80-", "80/http", "8090:80"} {
		if got, err := ParseAllowance(wrong); err == nil || got != nil {
			t.Errorf("%q: got %v, %v", wrong, got, err)
		}
	}
}
