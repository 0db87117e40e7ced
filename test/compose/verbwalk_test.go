package compose

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A walk gives the same steps to Docker Compose on Docker and to Rookery. Its transcript has "$ STEP" for each, and
// below that the exit code and a line for each container. testdata/walks has transcripts of Docker.

// TestRecordedWalks wants Rookery to repeat the transcripts. It needs no Docker. The short form takes the seeded one.
func TestRecordedWalks(t *testing.T) {
	t.Parallel()
	for name, walk := range recordedWalks(t) {
		t.Run(name, func(t *testing.T) {
			if !strings.HasPrefix(name, "seed-") {
				labtest.Soak(t)
			}
			t.Parallel()
			newWalker(t, cluster.Lab, name, "rookery", "compose").follow(walk)
		})
	}
}

// TestSeededWalks leads Docker through random steps, and has Rookery follow. It also wants Docker to repeat the
// recorded transcripts. With UPDATE=1 it writes those instead, and that of ROOKERY_SEED.
func TestSeededWalks(t *testing.T) {
	labtest.Soak(t)
	l := labtest.Start(t, "docker", lab.Options{Peers: 1, Blank: true, System: "docker"})
	if _, err := l.Run(t.Context(), "h1", "sh", "-ec", startDocker+`; docker load -i "$1"`,
		l.HostDir("h1"), filepath.Join(l.Bin, "busybox.tar")); err != nil {
		t.Fatal(err)
	}
	docker, update := filepath.Join(l.Bin, "docker-compose"), os.Getenv("UPDATE") != ""
	for name, walk := range recordedWalks(t) {
		t.Run("recorded/"+name, func(t *testing.T) {
			t.Parallel()
			w := newWalker(t, l, name, docker)
			if !update {
				w.follow(walk)
				return
			}
			for _, s := range walk {
				w.lead(s.line)
			}
			w.save()
		})
	}
	first := seedOf(t, rand.Uint32())
	for seed := first; seed < first+numberOf(t, "ROOKERY_RUNS", 20); seed++ {
		name := fmt.Sprint("seed-", seed)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWalker(t, l, name, docker)
			w.wander(rand.New(rand.NewPCG(seed, 0)), int(numberOf(t, "ROOKERY_STEPS", 30)))
			if update && os.Getenv("ROOKERY_SEED") != "" {
				w.save()
			}
			newWalker(t, cluster.Lab, name, "rookery", "compose").follow(w.taken)
		})
	}
}

func numberOf(t *testing.T, variable string, otherwise uint64) uint64 {
	n, err := strconv.ParseUint(cmp.Or(os.Getenv(variable), fmt.Sprint(otherwise)), 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}

// walkStep is a step, its exit code with the output of its script, and the containers after it.
type walkStep struct {
	line, result string
	after        view
}

// view has a line for each container: its name, how many IDs that name has had, its state and exit code, and its log.
type view []string

// states returns the states of a service's containers, or with "" of all.
func (v view) states(service string) (states []string) {
	for _, line := range v {
		if service == "" || strings.HasPrefix(line, service+"-") {
			states = append(states, strings.Fields(line)[2])
		}
	}
	return states
}

// busy reports whether a container is about to start or to end by itself.
func (v view) busy() bool {
	for name, s := range walkServices {
		if s.exit != "" && slices.Contains(v.states(name), "running") {
			return true
		}
	}
	return slices.Contains(v.states(""), "restarting")
}

func recordedWalks(t *testing.T) map[string][]walkStep {
	files, _ := filepath.Glob("testdata/walks/*.txt")
	if len(files) == 0 {
		t.Fatal("testdata/walks has no transcripts")
	}
	walks := map[string][]walkStep{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		for _, part := range strings.Split("\n"+strings.TrimSpace(string(text)), "\n$ ")[1:] {
			lines := strings.Split(part, "\n")
			line, result, _ := strings.Cut(lines[0], " -> ")
			walks[name] = append(walks[name], walkStep{line, result, lines[1:]})
		}
	}
	return walks
}

// walker takes steps with one Compose command, in a project of its own on h1.
type walker struct {
	project
	in      *lab.Lab
	command []string
	edits   edits
	ids     map[string][]string // by container
	taken   []walkStep
}

func newWalker(t *testing.T, in *lab.Lab, name string, command ...string) *walker {
	w := &walker{project: project{t: t, name: name, dir: t.TempDir()}, in: in, edits: edits{}, ids: map[string][]string{}}
	w.command = append(command, "-p", name)
	w.write("stubborn.env", "STUBBORN=1\n")
	w.write("compose.yaml", w.edits.file())
	t.Cleanup(func() {
		if _, said, code := w.compose(w.dir, "down", "-v", "-t", "0", "--remove-orphans"); code != 0 {
			t.Errorf("down: %s", said)
		}
	})
	return w
}

// wander leads until so many steps are taken.
func (w *walker) wander(random *rand.Rand, steps int) {
	for w.lead("up -d"); len(w.taken) < steps; {
		if line := randomStep(random); !isExcepted(line, w.taken) {
			w.lead(line)
		}
	}
}

// lead takes a step, and notes the containers once they have come to rest.
func (w *walker) lead(line string) {
	result, _ := w.take(line)
	if strings.HasSuffix(line, "CRASH") {
		time.Sleep(time.Second)
	}
	last := view{"not seen yet"}
	labtest.Eventually(w.t, labtest.Patience, func() error {
		before := last
		time.Sleep(300 * time.Millisecond) // longer than Docker waits before a first restart
		if last = w.look(); last.busy() || !slices.Equal(before, last) {
			return fmt.Errorf("after %q, the containers do not come to rest: %q", line, last)
		}
		return nil
	})
	w.taken = append(w.taken, walkStep{line, result, last})
}

// follow takes the steps of a transcript, and fails at the first that ends otherwise.
func (w *walker) follow(walk []walkStep) {
	var lines []string
	before, compared := view{}, func(v view) view { return v }
	for _, want := range walk {
		if want.dropsVolumes(before) {
			compared = view.withoutVolumes
		}
		before = want.after
		lines = append(lines, want.line)
		result, said := w.take(want.line)
		got, after := compared(w.look()), compared(want.after)
		for end := time.Now().Add(20 * time.Second); !slices.Equal(got, after) && time.Now().Before(end); {
			time.Sleep(200 * time.Millisecond)
			got = compared(w.look())
		}
		if result != want.result || !slices.Equal(got, after) {
			w.t.Fatalf("%s differs after: %s\n-Docker +now:\n%s\nThe last step has said:\n%s", w.name, strings.Join(lines, "; "),
				gocmp.Diff(append(view{want.result}, after...), append(view{result}, got...)), said)
		}
	}
}

// take returns a step's [walkStep.result], and its standard error.
func (w *walker) take(line string) (result, said string) {
	if what, ok := strings.CutPrefix(line, "edit "); ok {
		w.edits[what]++
		w.write("compose.yaml", w.edits.file())
		return "0", ""
	}
	args := strings.Fields(line)
	script, scripted := walkScripts[args[len(args)-1]]
	if scripted {
		args = append(args[:len(args)-1], "sh", "-c", script)
	}
	out, said, code := w.compose(w.dir, args...)
	if !scripted {
		out = ""
	}
	return strings.Join(append([]string{fmt.Sprint(code)}, strings.Fields(out)...), " "), said
}

// look asks without the Compose file, so that orphans are seen too.
func (w *walker) look() view {
	listed, said, code := w.compose("/", "ps", "-a", "--format", "json")
	if code != 0 {
		w.t.Fatalf("ps: %s", said)
	} else if listed == "" {
		return nil
	}
	logged, said, code := w.compose("/", "logs", "--no-color")
	if code != 0 {
		w.t.Fatalf("logs: %s", said)
	}
	logs := map[string]string{}
	for line := range strings.Lines(logged) {
		name, text, _ := strings.Cut(line, "|")
		logs[strings.TrimSpace(name)] += " " + strings.TrimSpace(text)
	}
	var lines view
	for line := range strings.Lines(listed) {
		var c struct {
			ID, Name, State string
			ExitCode        int
		}
		if err := json.Unmarshal([]byte(line), &c); err != nil {
			w.t.Fatalf("ps has printed %q: %v", line, err)
		}
		name := strings.TrimPrefix(c.Name, w.name+"-")
		if !slices.Contains(w.ids[name], c.ID) {
			w.ids[name] = append(w.ids[name], c.ID)
		}
		lines = append(lines, fmt.Sprintf("%s #%d %s %d%s", name, slices.Index(w.ids[name], c.ID)+1, c.State, c.ExitCode, logs[name]))
	}
	slices.Sort(lines)
	return lines
}

func (w *walker) compose(dir string, args ...string) (out, said string, code int) {
	ctx, cancel := context.WithTimeout(context.Background(), labtest.Patience)
	defer cancel()
	cmd, err := w.in.Command(ctx, "h1", slices.Concat([]string{"env", "-C", dir}, w.command, args)...)
	if err != nil {
		w.t.Fatal(err)
	}
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &stdout, &stderr, time.Second
	err = cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		w.t.Fatal(err)
	}
	return stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()
}

func (w *walker) save() {
	var lines []string
	for _, s := range w.taken {
		lines = append(append(lines, "$ "+s.line+" -> "+s.result), s.after...)
	}
	if err := os.WriteFile("testdata/walks/"+w.name+".txt", []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		w.t.Fatal(err)
	}
}
