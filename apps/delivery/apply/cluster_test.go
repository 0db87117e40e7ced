package apply

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/capabilities"
	"k8s.io/kubernetes/pkg/serviceaccount"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const patience = time.Minute

// server is the real API with the real controllers, shared by all tests. Its one node is played by agent.
var (
	server *apiserver.Server
	admin  kubernetes.Interface
)

func TestMain(m *testing.M) {
	if err := startCluster(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

type oneMember struct{}

func (oneMember) Snapshot() map[string]controller.Member {
	return map[string]controller.Member{"a": {Liveness: controller.Alive}}
}
func (oneMember) Subscribe() (<-chan struct{}, func()) { return nil, func() {} }

func startCluster(ctx context.Context) error {
	quiet := slog.New(slog.DiscardHandler)
	klog.SetSlogLogger(quiet)
	capabilities.Setup(true, 0)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err = errors.Join(err, utilfeature.DefaultMutableFeatureGate.SetFromMap(controller.Features())); err != nil {
		return err
	}
	keys := authentication.FixedKeys(key)
	if server, err = apiserver.New(apiserver.Config{Store: raftstore.NewMemory(), Logger: quiet, TokenKeys: keys}); err != nil {
		return err
	}
	go func() { panic(server.Run(ctx)) }()
	config := server.ClientConfig("admin", "system:masters")
	admin = kubernetes.NewForConfigOrDie(config)
	if err := errors.Join(poll.Retry(ctx, patience, 10*time.Millisecond, server.Ready), server.Bootstrap(ctx)); err != nil {
		return err
	}
	_, err = admin.CoreV1().Nodes().Create(ctx, &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: "a"},
		Status:     corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}},
	}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	go func() {
		panic(controller.Run(ctx, controller.Config{
			ClientConfig: server.ClientConfig, Informers: server.Informers(), StartInformers: server.StartInformers,
			Members: oneMember{}, RootCA: []byte("none"), CAFile: "none", CAKeyFile: "none", Logger: quiet, Kinds: server,
			Tokens: keys.Generator(serviceaccount.LegacyIssuer),
		}))
	}()
	go func() { panic(server.RunDefinitions(ctx)) }()
	go agent(ctx)
	a, err := New(Config{REST: config, Source: &delivery.Source{}})
	if err != nil {
		return err
	}
	definition, err := decode(strings.NewReader(delivery.Definition))
	if err != nil {
		return err
	}
	return a.begin().write(ctx, definition[0])
}

// agent binds, runs and ends pods. What it fails at, it tries again in the next round.
func agent(ctx context.Context) {
	for range time.Tick(50 * time.Millisecond) {
		list, err := admin.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
		if err != nil {
			continue
		}
		for _, pod := range list.Items {
			switch pods := admin.CoreV1().Pods(pod.Namespace); {
			case pod.DeletionTimestamp != nil:
				_ = pods.Delete(ctx, pod.Name, *metav1.NewDeleteOptions(0))
			case len(pod.Spec.SchedulingGates) > 0:
			case pod.Spec.NodeName == "":
				binding := &corev1.Binding{ObjectMeta: metav1.ObjectMeta{Name: pod.Name}, Target: corev1.ObjectReference{Name: "a"}}
				_ = pods.Bind(ctx, binding, metav1.CreateOptions{})
			case pod.Status.Phase == corev1.PodPending:
				play(&pod)
				_, _ = pods.UpdateStatus(ctx, &pod, metav1.UpdateOptions{})
			case reportOrder(&pod):
				_, _ = pods.UpdateStatus(ctx, &pod, metav1.UpdateOptions{})
			}
		}
	}
}

// reportOrder marks a pod's order as carried out, and reports whether there was a new one.
func reportOrder(pod *corev1.Pod) bool {
	name := pod.Spec.Containers[0].Name
	id, kind := podoptions.OrderOf(pod, name).ID, podoptions.ReportCondition(name)
	if id == podoptions.ReportOf(pod, name).Order {
		return false
	}
	others := slices.DeleteFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == kind })
	pod.Status.Conditions = append(others, corev1.PodCondition{
		Type: kind, Status: corev1.ConditionTrue, Message: podoptions.Report{Order: id}.String(),
	})
	return true
}

// play gives a pod the status that the name of its image asks for: crash, done, or anything else to run.
func play(pod *corev1.Pod) {
	c, ready := pod.Spec.Containers[0], corev1.ConditionFalse
	status := corev1.ContainerStatus{Name: c.Name, ContainerID: "test://" + string(pod.UID)}
	end := &corev1.ContainerStateTerminated{FinishedAt: metav1.Now()}
	crashes, once := strings.Contains(c.Image, "crash"), pod.Spec.RestartPolicy == corev1.RestartPolicyNever
	switch pod.Status.Phase = corev1.PodRunning; {
	case crashes && once:
		end.ExitCode, status.State.Terminated, pod.Status.Phase = 1, end, corev1.PodFailed
	case crashes:
		end.ExitCode, status.LastTerminationState.Terminated, status.RestartCount = 1, end, 3
		status.State.Waiting = &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}
	case once:
		status.State.Terminated, pod.Status.Phase = end, corev1.PodSucceeded
	case strings.Contains(c.Image, "done"):
		status.State.Terminated = end
		pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{
			Type: podoptions.StateCondition(c.Name), Status: corev1.ConditionFalse, Reason: podoptions.Exited,
		})
	default:
		status.State.Running, status.Ready, ready = &corev1.ContainerStateRunning{StartedAt: metav1.Now()}, true, corev1.ConditionTrue
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{status}
	pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{Type: corev1.PodReady, Status: ready})
}
