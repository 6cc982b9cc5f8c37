package api

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/tidwall/gjson"
)

//go:embed openapi.yaml
var openAPI []byte

var spec struct {
	sync.Mutex
	json     string
	compiler *jsonschema.Compiler
}

// loadSpec also closes all objects, so that a field that the file does not describe fails the tests.
var loadSpec = sync.OnceValue(func() error {
	text, err := yaml.YAMLToJSON(openAPI)
	if err != nil {
		return err
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, text); err != nil {
		return err
	}
	spec.json, spec.compiler = compact.String(), jsonschema.NewCompiler()
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(strings.ReplaceAll(spec.json, `"type":"object"`, `"type":"object","additionalProperties":false`)))
	if err != nil {
		return err
	}
	spec.compiler.AssertFormat()
	return spec.compiler.AddResource("urn:halley", doc)
})

// matches validates JSON against the schema at a JSON pointer.
func matches(pointer, text string) error {
	spec.Lock()
	defer spec.Unlock()
	schema, err := spec.compiler.Compile("urn:halley#" + pointer)
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		return err
	}
	return schema.Validate(value)
}

// conforms holds every answer of these tests to the file, and every request that has succeeded.
func conforms(tb testing.TB, r *http.Request, body string, got reply) {
	tb.Helper()
	if err := loadSpec(); err != nil {
		tb.Fatal(err)
	}
	const content = "/content/application~1json/schema"
	path, method := r.URL.EscapedPath(), strings.ToLower(r.Method)
	if rest, ok := strings.CutPrefix(path, Prefix+"users/"); ok {
		name, _, _ := strings.Cut(rest, "/")
		path = Prefix + "users/{name}" + rest[len(name):]
	}
	operation, pointer := gjson.Get(spec.json, "paths").Map()[path].Get(method), "/paths/"+strings.ReplaceAll(path, "/", "~1")+"/"+method
	status, schema := strconv.Itoa(got.status), "/components/schemas/Error"
	if got.status >= 500 {
		status = "5XX"
	}
	switch {
	case got.status == http.StatusNotFound, got.status == http.StatusMethodNotAllowed:
	case !operation.Get("responses." + status).Exists():
		tb.Fatalf("openapi.yaml has no %s for %s %s", status, method, path)
	case got.status == http.StatusOK:
		schema = pointer + "/responses/200" + content
		if err := matches(pointer+"/requestBody"+content, body); body != "" && err != nil {
			tb.Errorf("accepted against openapi.yaml: %s: %v", body, err)
		}
		for name := range r.URL.Query() {
			if !operation.Get(fmt.Sprintf("parameters.#(name==%q)", name)).Exists() {
				tb.Errorf("openapi.yaml has no parameter %s", name)
			}
		}
	}
	if err := matches(schema, got.body); err != nil || got.header.Get("Content-Type") != "application/json" {
		tb.Errorf("answered against openapi.yaml: %v %s: %v", got.header, got.body, err)
	}
}

func TestOpenAPIHasTheErrorsOfTheCode(t *testing.T) {
	if err := loadSpec(); err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob("*.go")
	var inCode, inFile []string
	for _, name := range append(files, "../../balancer/api.go") {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?:newFailure\(http\.\w+,|code\w* :?=) "(\w+)"`).FindAllSubmatch(source, -1) {
			inCode = append(inCode, string(m[1]))
		}
	}
	for _, code := range gjson.Get(spec.json, "components.schemas.Error.properties.error.enum").Array() {
		inFile = append(inFile, code.String())
	}
	slices.Sort(inCode)
	slices.Sort(inFile)
	if !slices.Equal(slices.Compact(inCode), inFile) {
		t.Errorf("the code has\n%v\nopenapi.yaml has\n%v", inCode, inFile)
	}
}
