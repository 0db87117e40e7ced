package repo

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// What interrupts a volume is a plan for the executor (docs/design/operations.md). These files are the exceptions.
var (
	orderWriters = map[string]string{
		"volume/record.go":                       "a peer removes the order that it has carried out",
		"volume/object.go":                       "so does a move",
		"volume/await.go":                        "a volume from a backup has none",
		"control/apiserver/annotations/table.go": "it lists all annotations",
	}
	podStoppers = map[string]string{
		"control/controller/checkpointlift.go": "an update's own pods",
		"control/controller/undostateful.go":   "an update's own pods",
		"control/controller/evict.go":          "a failover",
		"control/controller/replace.go":        "a failover",
		"peer/volumes/pools.go":                "a failover, from a pool that is away",
		"peer/power/departure/cluster.go":      "its machine shuts down, whatever is locked",
		"control/controller/replicas.go":       "the pods that a ReplicaSet has too many",
		"control/controller/resume.go":         "the same",
		"control/controller/podgc.go":          "pods that have ended",
		"node/writer.go":                       "pods that have ended",
		"control/apiserver/orders/jobs.go":     "a user has ordered their Job to run again",
		"node/devicewatch.go":                  "a device is gone",
		"node/successor.go":                    "its machine is under pressure, whatever is locked",
	}
	lockless = map[string]string{
		"control/controller/drain.go":             "only tests have a Config without operations",
		"control/checkpoint/reconcile/restore.go": "only tests have a Config without operations",
		"control/rebalance/driver/driver.go":      "the leader's own moves take no volumes along",
		"volume/operation/transfer/fill.go":       "the volume has no files yet, and its pods have not started",
		"peer/volumes/operations.go":              "a copy has no pods",
	}
)

func TestOnlyTheExecutorInterruptsAVolume(t *testing.T) {
	order := regexp.MustCompile(`^(volume\.)?(Target|Promote|Restore)Annotation$|^"rookery.io/volume-(target|promote|restore)"$`)
	stop := regexp.MustCompile(`(\.Pods\(.*\)|\bpods)\.Delete(Collection)?\(ctx|\.Evict(V1|V1beta1|ions)\(|SubResource\("eviction"\)`)
	unstored := regexp.MustCompile(`^executor\.(Unstored|Advance|Once)\(`)
	each(t, func(path string, file *ast.File) {
		if strings.HasPrefix(path, "volume/operation/executor/") || strings.HasPrefix(path, "test/") {
			return
		}
		ast.PreorderStack(file, nil, func(node ast.Node, stack []ast.Node) bool {
			switch node := node.(type) {
			case *ast.CallExpr:
				call := types.ExprString(node)
				if stop.MatchString(call) && podStoppers[path] == "" || unstored.MatchString(call) && lockless[path] == "" {
					t.Errorf("%s: %s bypasses the operations: submit a plan", path, call)
					return false
				}
			case *ast.SelectorExpr, *ast.Ident, *ast.BasicLit:
				name := types.ExprString(node.(ast.Expr))
				if !order.MatchString(name) {
					return true
				} else if orderWriters[path] == "" && !onlyRead(stack) {
					t.Errorf("%s may write the order %s: submit a plan", path, name)
				}
				return false
			}
			return true
		})
	})
}

// onlyRead tells whether an annotation's key, below these nodes, is looked up or named in a message.
func onlyRead(stack []ast.Node) bool {
	switch parent := stack[len(stack)-1].(type) {
	case *ast.IndexExpr:
		assignment, is := stack[len(stack)-2].(*ast.AssignStmt)
		return !is || !slices.Contains(assignment.Lhs, ast.Expr(parent))
	case *ast.CallExpr:
		return slices.Contains([]string{"fmt.Sprintf", "fmt.Errorf", "waitOrCancel"}, types.ExprString(parent.Fun))
	}
	return false
}
