package crashes

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func crash(kind, workload string, n int) adminapi.Crash {
	return adminapi.Crash{ID: fmt.Sprint(workload, n), Namespace: "shop", Kind: kind, Workload: workload, Container: "main", Log: "last words\n"}
}

func open(dir string) *Store { return Open(dir, slog.New(slog.DiscardHandler)) }

func run(t *testing.T, s *Store) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	go s.Run(ctx)
	return func() { cancel(); synctest.Wait() }
}

func ids(s *Store, name string) (all string) {
	for _, c := range s.List(adminapi.CrashQuery{Name: name}) {
		all += fmt.Sprintf("%s:%d ", c.ID, c.Count)
	}
	return all
}

func TestLoopsAndChurnPushOutNobodyElse(t *testing.T) {
	s := open(t.TempDir())
	s.Add(crash("Deployment", "rare", 1))
	s.Add(crash("Deployment", "rare", 1))
	for n := 1; n <= 500; n++ {
		s.Add(crash("Deployment", "loop", n))
		s.Add(crash("Job", fmt.Sprint("job", n, "-"), n))
	}
	if rare, loop := ids(s, "rare"), ids(s, "deployment/loop"); rare != "rare1:1 " || loop != "loop500:500 loop499:499 loop1:1 " {
		t.Errorf("kept: %s and %s", rare, loop)
	}
	if all := s.List(adminapi.CrashQuery{}); len(all) != most || all[0].ID != "job500-500" || all[0].Log != "" {
		t.Errorf("%d are kept, the newest is %+v", len(all), all[0])
	}
}

func TestCrashesOutliveTheDaemon(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "crashes")
	synctest.Test(t, func(t *testing.T) {
		s := open(dir)
		stop := run(t, s)
		time.Sleep(48 * time.Hour)
		if _, err := os.Stat(dir); err == nil {
			t.Error("it wrote without a crash")
		}
		for n := 1; n <= 8; n++ {
			s.Add(crash("Deployment", "web", n))
			time.Sleep(time.Minute)
		}
		if have := ids(open(dir), ""); have != "web5:5 web4:4 web1:1 " {
			t.Errorf("after a loss of power: %s", have)
		}
		stop()
		if err := os.WriteFile(filepath.Join(dir, "9-torn.json"), []byte(`{"id":`), 0o600); err != nil {
			t.Fatal(err)
		}
		s = open(dir)
		s.Add(crash("Deployment", "web", 9))
		if have := ids(s, ""); have != "web9:9 web8:8 web1:1 " || s.List(adminapi.CrashQuery{Logs: true})[2].Log != "last words\n" {
			t.Errorf("after a restart: %s", have)
		}
		run(t, s)()
		if files, err := os.ReadDir(dir); len(files) != 3 {
			t.Errorf("files: %v, %v", files, err)
		}
	})
}

func TestADayOfCrashesIsWrittenSeldom(t *testing.T) {
	for news, want := range map[bool]int{false: 52, true: 57} {
		var p pace
		writes, began := 0, time.Now()
		for now := began; now.Sub(began) < 24*time.Hour; now = now.Add(10 * time.Second) {
			if !now.Before(p.due(news)) {
				p.wrote(now)
				writes++
			}
		}
		if writes != want {
			t.Errorf("always new: %t: %d writes, want %d", news, writes, want)
		}
	}
}

func TestAFailedWriteIsToldAndTriedAgain(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "crashes")
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := open(dir)
		defer run(t, s)()
		s.Add(crash("Pod", "a", 1))
		if synctest.Wait(); s.Err() == nil || ids(s, "") != "a1:1 " {
			t.Errorf("error %v, crashes %s", s.Err(), ids(s, ""))
		}
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(refill + time.Second); s.Err() != nil || ids(open(dir), "") != "a1:1 " {
			t.Errorf("later: error %v, on disk %s", s.Err(), ids(open(dir), ""))
		}
	})
}
