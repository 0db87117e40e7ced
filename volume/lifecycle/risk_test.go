package lifecycle

import (
	"strings"
	"testing"
)

func TestACopyThatIsAwayIsTheFirstCureForARemovedPrimary(t *testing.T) {
	r := Record{Name: "v", Made: true, Copies: []string{"h1"}}
	r.History, r.InSync = []Epoch{{Number: 1, Primary: "h2"}}, r.Copies
	all := Risks(&View{Records: []Record{r}, Peers: map[string]Peer{"h1": {}, "h3": {Alive: true}}}, nil)
	if len(all) != 1 || !strings.HasSuffix(all[0].What, "h2 was removed, and the copy on h1 is away") ||
		!strings.HasPrefix(all[0].Do, "bring h1 back") {
		t.Errorf("%+v", all)
	}
}

func TestAPromotionIsAdvisedOnlyIfThereMayBeACopy(t *testing.T) {
	r := Record{Name: "v", Made: true, Copies: []string{"h1", "h3"}}
	r.History = []Epoch{{Number: 1, Primary: "h2"}}
	v := &View{Records: []Record{r}, Peers: map[string]Peer{"h1": {Alive: true}, "h2": {}, "h3": {Alive: true}}}
	for lacking, promote := range map[string]bool{"": true, "h1": true, "h1 h3": false} {
		all := Risks(v, map[string]Health{"v": {Lacking: strings.Fields(lacking)}})
		if len(all) != 1 || !all[0].Waits || !strings.HasPrefix(all[0].Do, "bring h2 back") ||
			strings.Contains(all[0].Do, "volumes promote") != promote {
			t.Errorf("%q have no copy: %+v", lacking, all)
		}
	}
}
