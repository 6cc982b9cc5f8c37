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
	"github.com/halleycomet/halley/e2e/internal/releases"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	nodeScript    = "testdata/node"
	podImage      = "localhost/halley:test"
	releasedImage = "localhost/halley:released"
)

// startNode runs a Kubernetes cluster of one node, which has images of this tree and of the last release.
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

// writeImages writes an archive as docker save does. This tree's image also serves for the sandboxes of pods.
func writeImages(t *testing.T, path string) {
	released, _ := releases.Last(t).MustCheckOut(t)
	files := map[string]string{}
	addImage := func(name, layer, tags string) (manifest string) {
		files[name+".tar"] = layer
		files[name+".json"] = fmt.Sprintf(`{"os":"linux","architecture":%q,"config":{"User":"65532:65532","Cmd":["/pause"]},`+
			`"rootfs":{"type":"layers","diff_ids":["sha256:%x"]}}`, runtime.GOARCH, sha256.Sum256([]byte(layer)))
		return fmt.Sprintf(`{"Config":"%[1]s.json","Layers":["%[1]s.tar"],"RepoTags":[%[2]s]}`, name, tags)
	}
	manifests := []string{
		addImage("tree", layerOf(t, "../..", "cmd/balancer", "cmd/comet", "e2e/deploy/testdata/pause"), `"`+podImage+`","localhost/pause:test"`),
		addImage("released", layerOf(t, released, "cmd/balancer", "cmd/comet"), `"`+releasedImage+`"`),
	}
	files["manifest.json"] = "[" + strings.Join(manifests, ",") + "]"
	must(t, os.WriteFile(path, []byte(archiveOf(t, files)), 0o644))
}

// layerOf compiles programs of a source tree without cgo, because the images have no C library, and returns their archive.
func layerOf(t *testing.T, tree string, packages ...string) string {
	dir := t.TempDir()
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-buildvcs=false", "-o", dir)
	for _, name := range packages {
		build.Args = append(build.Args, "./"+name)
	}
	build.Dir, build.Env = tree, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	programs := map[string]string{}
	for _, name := range packages {
		programs[filepath.Base(name)] = read(t, filepath.Join(dir, filepath.Base(name)))
	}
	return archiveOf(t, programs)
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
