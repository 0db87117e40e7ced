package orders

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
)

// maxSignal is the last real-time signal of Linux.
const maxSignal = 64

// parseSignal reads a name, with or without SIG, or a number. Empty is SIGKILL.
func parseSignal(text string) (syscall.Signal, error) {
	name := "SIG" + strings.TrimPrefix(strings.ToUpper(cmp.Or(text, "KILL")), "SIG")
	number, err := strconv.Atoi(text)
	if offset, is := strings.CutPrefix(name, "SIGRTMIN"); is {
		const realTime = 34
		number, err = strconv.Atoi(cmp.Or(offset, "0"))
		number += realTime
	}
	if signal := unix.SignalNum(name); signal != 0 {
		return signal, nil
	} else if err != nil || number < 1 || number > maxSignal {
		return 0, fmt.Errorf("invalid signal: %s; write a name such as HUP, or a number", text)
	}
	return syscall.Signal(number), nil
}

// signal sends one through the pod's peer. It is not stored, since it would mean nothing later.
func (s Server) signal(ctx context.Context, pod *v1.Pod, container string, signal syscall.Signal) error {
	if pod.Spec.NodeName == "" {
		return conflict("is not running")
	}
	return s.Agent(ctx, pod.Spec.NodeName, http.MethodPost, path.Join("/signal", pod.Namespace, pod.Name, container, strconv.Itoa(int(signal))))
}
