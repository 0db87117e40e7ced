package rollout

import (
	"fmt"
	"math"
	"time"
)

// Answers count how the requests of Ingresses fared while an update is under way, by the version that answered. Failed are
// answers with 5xx, and those that never came.
type Answers struct {
	New Count `json:"new"`
	Old Count `json:"old"`
}

// Count is of one version.
type Count struct {
	Requests int64 `json:"requests"`
	Failed   int64 `json:"failed"`
}

func (c Count) rate() float64 { return float64(c.Failed) / float64(max(1, c.Requests)) }

// Add adds what another peer has counted.
func (a *Answers) Add(b Answers) {
	a.New.Requests, a.New.Failed = a.New.Requests+b.New.Requests, a.New.Failed+b.New.Failed
	a.Old.Requests, a.Old.Failed = a.Old.Requests+b.Old.Requests, a.Old.Failed+b.Old.Failed
}

const (
	// look is how often answers are compared.
	look = 2 * time.Second
	// fewFailed is too few to say anything.
	fewFailed = 5
	// clearly is how many standard deviations the new version's share of failures has to be above the old one's: chance
	// alone does that once in 30,000 looks.
	clearly = 4
)

// worse says that the new version fails clearly more often than the old one; "": it does not.
func (a Answers) worse() string {
	if a.New.Failed < fewFailed {
		return ""
	}
	all := Count{a.New.Requests + a.Old.Requests, a.New.Failed + a.Old.Failed}.rate()
	deviation := math.Sqrt(all * (1 - all) * (1/float64(max(1, a.New.Requests)) + 1/float64(max(1, a.Old.Requests))))
	if a.New.rate()-a.Old.rate() <= clearly*deviation {
		return ""
	}
	return fmt.Sprintf("%.1f%% of its %d responses failed, against %.1f%% of the old version's",
		100*a.New.rate(), a.New.Requests, 100*a.Old.rate())
}
