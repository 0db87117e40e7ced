package folders

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/folder"
)

// flags names the facts that are true or false at the start of a pass.
func (f *facts) flags() map[string]*bool {
	return map[string]*bool{
		"file": &f.file, "unsent": &f.unsent, "gave-up": &f.gaveUp, "pod": &f.claimInUse, "hostPath": &f.pathInUse,
		"gone": &f.claim.gone, "deleting": &f.claim.deleting, "replaced": &f.claim.replaced,
		"moved": &f.moved, "foreign": &f.claim.foreign, "lent": &f.claim.lent, "unanswered": &f.claim.unanswered,
	}
}

// simulate returns the steps of a pass in which none fails. It fails the test at one that is unsafe.
func simulate(t *testing.T, f facts) (steps []string) {
	for f.began = f.phase; len(steps) < 12; {
		f.wasCovered = f.wasCovered || f.phase == covered
		next, before := decide(f), f
		switch steps = append(steps, string(next)); next {
		case stepConfirm:
			f.confirmed = true
		case stepLock:
			f.locked = true
		case stepAdopt:
			f.claim.replaced, f.unsent = false, false
		case stepImport:
			f.phase = covering
		case stepCover, stepAttachFile:
			f.phase, f.unsent = covered, false
		case stepExport:
			f.phase = uncovering
		case stepUncover, stepReleaseFile:
			f.phase = ordinary
		default:
			if next == stepForget && f.phase != ordinary {
				t.Fatalf("%+v is forgotten while it is attached", f)
			}
			return steps
		}
		unsafe := !f.confirmed || f.pathInUse || f.claim.foreign || f.claim.replaced ||
			next == stepImport && f.moved || f.claim.gone && f.phase != ordinary || !f.locked && !f.claim.gone && next != stepUncover ||
			before.phase == covered && (f.claim.lent || f.claimInUse && !f.claim.gone)
		if f.phase != before.phase && unsafe {
			t.Fatalf("%+v leads to %s", before, next)
		}
	}
	t.Fatalf("%+v never rests: %v", f, steps)
	return nil
}

func TestDecide(t *testing.T) {
	for given, want := range map[string]string{
		"":                "rest",
		"up unanswered":   "confirm lock import cover rest",
		"up pod":          "confirm lock import cover rest",
		"up hostPath":     "confirm refuse",
		"up covering":     "confirm lock cover rest",
		"up uncovering":   "confirm uncover lock import cover rest",
		"up covered":      "rest",
		"up file":         "confirm lock attach-file rest",
		"up file covered": "sync",

		"down":                           "rest",
		"down covered unanswered":        "confirm lock export uncover rest",
		"down moved":                     "confirm end-volume",
		"up uncovering moved":            "confirm uncover end-volume",
		"down moved deleting unanswered": "confirm forget",
		"down covering":                  "confirm uncover rest",
		"down uncovering":                "confirm uncover rest",
		"down covered pod":               "confirm hold",
		"down covered hostPath":          "confirm hold",
		"down covered lent":              "rest",
		"down lent":                      "confirm lock import cover rest",
		"down file covered":              "confirm lock release-file rest",
		"covered":                        "rest",

		// The project may have been up while the machine was away.
		"down unanswered":          "confirm lock import cover export uncover rest",
		"down unanswered file":     "confirm lock attach-file release-file rest",
		"down unanswered unsent":   "rest",
		"down unanswered gave-up":  "rest",
		"down unanswered deleting": "confirm lock import cover export uncover forget",

		"up covered deleting":         "confirm lock export uncover forget",
		"up covered deleting pod":     "confirm hold",
		"up covered deleting lent":    "rest",
		"gone":                        "confirm forget",
		"gone covered":                "confirm await-claim",
		"gone uncovering":             "confirm uncover forget",
		"gone covered file pod":       "confirm release-file forget",
		"up replaced":                 "confirm forget",
		"up replaced covered":         "confirm adopt rest",
		"up foreign":                  "confirm retire",
		"up foreign covered lent":     "confirm retire",
		"up foreign replaced":         "confirm forget",
		"up foreign replaced covered": "confirm adopt retire",
	} {
		var f facts
		for word := range strings.FieldsSeq(given) {
			switch word {
			case "up":
				f.claim.wants = folder.Attached
			case "down":
				f.claim.wants = folder.Released
			case "covering", "covered", "uncovering":
				f.phase = phase(word)
			default:
				*f.flags()[word] = true
			}
		}
		if got := strings.Join(simulate(t, f), " "); got != want {
			t.Errorf("%s: %s, want %s", given, got, want)
		}
	}
}

// A pass may begin with any facts, since the one before may have crashed at any step.
func TestEveryPassIsSafeAndEnds(t *testing.T) {
	var f facts
	flags := slices.Collect(maps.Values(f.flags()))
	for bits := range 1 << len(flags) {
		for i, flag := range flags {
			*flag = bits>>i&1 == 1
		}
		for _, f.phase = range []phase{ordinary, covering, covered, uncovering} {
			for _, f.claim.wants = range []folder.State{"", folder.Attached, folder.Released} {
				if !f.claim.gone || f.claim == (claimFacts{gone: true}) {
					simulate(t, f)
				}
			}
		}
	}
}
