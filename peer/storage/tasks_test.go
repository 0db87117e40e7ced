package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
)

var (
	jane = &user.DefaultInfo{Name: "jane"}
	joe  = &user.DefaultInfo{Name: "joe"}
	root = &user.DefaultInfo{Name: "root", Groups: []string{user.SystemPrivilegedGroup}}
)

func newTasks(t *testing.T) *tasks {
	return &tasks{ctx: t.Context(), log: slog.New(slog.DiscardHandler)}
}

// endless works on a claim until it is interrupted.
func endless(claim string) job {
	return job{title: "Move " + claim, claims: []string{claim}, run: func(ctx context.Context, _ *task) error {
		<-ctx.Done()
		return ctx.Err()
	}}
}

func mustStart(t *testing.T, ts *tasks, j job) taskState {
	t.Helper()
	state, err := ts.start(jane, j)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	return state
}

func TestATaskIsItsUsersAndTheAdministrators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTasks(t)
		id := mustStart(t, ts, endless("shop/db")).ID
		if len(ts.list(jane)) != 1 || len(ts.list(root)) != 1 || len(ts.list(joe)) != 0 || ts.end(joe, id) == nil {
			t.Fatalf("jane sees %v, root %v, joe %v", ts.list(jane), ts.list(root), ts.list(joe))
		}
		for _, left := range []int{1, 0} { // it is interrupted, and then forgotten
			err := ts.end(jane, id)
			synctest.Wait()
			if all := ts.list(jane); err != nil || len(all) != left || left > 0 && all[0].Error == "" {
				t.Errorf("%v, %+v", err, all)
			}
		}
	})
}

func TestTasksDoNotGetInEachOthersWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTasks(t)
		limited := endless("shop/db")
		limited.limit = time.Minute
		mustStart(t, ts, limited)
		if _, err := ts.start(joe, endless("shop/db")); err == nil || !strings.Contains(err.Error(), "Move shop/db") {
			t.Errorf("a second task for one claim: %v", err)
		}
		time.Sleep(2 * time.Minute)
		mustStart(t, ts, endless("shop/db"))
		for i := 1; i < maxRunning; i++ {
			mustStart(t, ts, endless(fmt.Sprint("shop/", i)))
		}
		if _, err := ts.start(jane, endless("shop/more")); err == nil {
			t.Error("there is no limit")
		}
	})
}

func TestEndedTasksAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := newTasks(t)
		mustStart(t, ts, endless("shop/db"))
		for range 2 * maxEnded {
			mustStart(t, ts, job{run: func(_ context.Context, t *task) error {
				_, err := io.WriteString(t, strings.Repeat("a line\n", 2*maxLines))
				return errors.Join(err, errors.New("broken"))
			}})
		}
		if all := ts.list(jane); len(all) != maxEnded+1 || len(all[0].Lines) != maxLines || all[0].Error != "broken" {
			t.Errorf("%d tasks, the newest with %d lines and the error %q", len(all), len(all[0].Lines), all[0].Error)
		}
		time.Sleep(remembered + time.Second)
		if all := ts.list(jane); len(all) != 1 || all[0].Ended != nil {
			t.Errorf("after a day: %+v", all)
		}
	})
}
