package lifecycle

import (
	"slices"
	"testing"
)

func TestACopyOfAVolumeWithoutASizeLimitGoesWhereItFits(t *testing.T) {
	ready := Peer{Alive: true, Ready: true}
	r := Record{Name: "photos", Made: true, Wanted: 1, State: State{History: []Epoch{{Number: 1, Primary: "h1"}}}}
	for used, want := range map[int64]string{0: "h2", 8 << 30: "h3"} {
		p := newPlanner(&View{
			Records: []Record{r}, Peers: map[string]Peer{"h1": ready, "h2": ready, "h3": ready},
			Room: map[string]int64{"h2": 10 << 30, "h3": 100 << 30}, Used: map[string]int64{"photos": used},
		})
		if got, _ := p.placed(p.groups()[0], nil); !slices.Equal(got, []string{want}) {
			t.Errorf("with %d bytes its copy goes to %v, want %s", used, got, want)
		}
	}
}
