package sim

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestThePrimaryBootsLast(t *testing.T) {
	Run(t, 3, func(s *Site) {
		s.Must(s.Peer("h1").Apply("notes", Service("notes", 1)))
		primary := s.AwaitWrite("notes", time.Minute)
		s.AwaitProtected()

		s.Blackout()
		for _, p := range s.Others(primary) {
			p.Start()
		}
		time.Sleep(3 * time.Minute) // virtual time
		primary.Start()
		s.AwaitWrite("notes", time.Minute)
		s.AwaitHealthy()
	})
}

func TestTheGuideShowsThatScenario(t *testing.T) {
	guide, err1 := os.ReadFile("../../CONTRIBUTING.md")
	source, err2 := os.ReadFile("example_test.go")
	_, block, _ := strings.Cut(string(guide), "```go\n")
	if block, _, _ = strings.Cut(block, "```"); block == "" || !strings.Contains(string(source), block) {
		t.Errorf("CONTRIBUTING.md shows what this file does not have (%v, %v):\n%s", err1, err2, block)
	}
}
