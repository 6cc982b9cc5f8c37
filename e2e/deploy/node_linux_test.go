//go:build e2e && full

package deploy

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	nodeScript = "testdata/node"
	podImage   = "localhost/halley:test"
)

// startNode runs a Kubernetes cluster of one node, which has an image of this tree.
func startNode(t *testing.T) controlPlane {
	for _, tool := range []string{"pods", "kubernetes", "helm", "openssl", "netns"} {
		testenv.Need(t, tool)
	}
	home, group := t.TempDir(), fmt.Sprint("halley-pods-", os.Getpid())
	writeImages(t, filepath.Join(home, "images.tar"))
	t.Cleanup(func() {
		run(t, nodeScript, "down", group)
		if t.Failed() {
			t.Log(run(t, "sh", "-c", `tail -n 15 "$0"/*.log || true`, home))
		}
	})
	node := proc.Start(t, proc.Spec{Name: "node", Path: nodeScript, Args: []string{"up", home, group}})
	proc.Until(t, 6*proc.Patience, "the node", func() error {
		if node.Ended() {
			testenv.Lacks(t, "pods", fmt.Errorf("the node cannot run here:\n%s", node.Log()))
		}
		if !strings.HasSuffix(strings.TrimSpace(node.Log()), "ready") {
			return errors.New("it is not ready")
		}
		return nil
	})
	network := fmt.Sprintf("/proc/%d/ns/net", node.PID())
	return controlPlane{home: home, enter: []string{"nsenter", "--net=" + network}, network: network}
}

// writeImages writes an archive as docker save does, with Halley's image and the one for the sandboxes of pods.
func writeImages(t *testing.T, path string) {
	dir := t.TempDir()
	build := exec.Command("go", "build", "-ldflags=-s -w", "-buildvcs=false", "-o", dir, "../../cmd/balancer", "../../cmd/comet", "./testdata/pause")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	programs := map[string]string{}
	for _, name := range []string{"balancer", "comet", "pause"} {
		programs[name] = read(t, filepath.Join(dir, name))
	}
	layer := archiveOf(t, programs)
	must(t, os.WriteFile(path, []byte(archiveOf(t, map[string]string{
		"layer.tar": layer,
		"config.json": fmt.Sprintf(`{"os":"linux","architecture":%q,"config":{"User":"65532:65532","Cmd":["/pause"]},`+
			`"rootfs":{"type":"layers","diff_ids":["sha256:%x"]}}`, runtime.GOARCH, sha256.Sum256([]byte(layer))),
		"manifest.json": fmt.Sprintf(`[{"Config":"config.json","Layers":["layer.tar"],"RepoTags":[%q,"localhost/pause:test"]}]`, podImage),
	})), 0o644))
}

func archiveOf(t *testing.T, files map[string]string) string {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, content := range files {
		must(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := w.Write([]byte(content))
		must(t, err)
	}
	must(t, w.Close())
	return archive.String()
}
