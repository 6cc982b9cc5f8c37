package crowd

import (
	"bytes"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/http/httpguts"
)

// Spring Security puts its CSRF token into a hidden field or a meta element named csrfName. By default, it wants that
// token with every POST, also with those to the Bayeux endpoint.
const (
	csrfName   = "_csrf"
	csrfHeader = "X-Csrf-Token"
)

// maxForms bounds the forms that are read from one page.
const maxForms = 100

// loginPage is what the next request needs from the HTML page that a step of a login has fetched.
type loginPage struct {
	forms     []*loginForm
	csrfToken string
}

type loginForm struct {
	actionPath  string
	hasPassword bool
	hidden      url.Values
}

// parseLoginPage reads the page at an address. It builds no tree, so its work is linear in the length of the text.
func parseLoginPage(address *url.URL, text []byte) (page loginPage) {
	var form *loginForm // nil outside a form
	for tokens := html.NewTokenizer(bytes.NewReader(text)); tokens.Next() != html.ErrorToken; {
		tag := tokens.Token()
		switch isStart := tag.Type == html.StartTagToken || tag.Type == html.SelfClosingTagToken; {
		case tag.Type == html.EndTagToken && tag.Data == "form":
			form = nil
		case !isStart:
		case tag.Data == "form" && form == nil && len(page.forms) < maxForms:
			form = &loginForm{hidden: url.Values{}}
			if action, err := address.Parse(strings.TrimSpace(attribute(tag, "action"))); err == nil {
				form.actionPath = cutParameters(action.EscapedPath())
			}
			page.forms = append(page.forms, form)
		case tag.Data == "meta":
			page.noteCSRFToken(tag, "content")
		case tag.Data == "input" && form != nil:
			page.noteCSRFToken(tag, "value")
			form.addInput(tag)
		}
	}
	return page
}

func (p *loginPage) noteCSRFToken(tag html.Token, valueAttribute string) {
	value := attribute(tag, valueAttribute)
	if attribute(tag, "name") == csrfName && len(value) <= maxCookieSize && httpguts.ValidHeaderFieldValue(value) {
		p.csrfToken = value
	}
}

func (f *loginForm) addInput(tag html.Token) {
	kind, name := strings.ToLower(attribute(tag, "type")), attribute(tag, "name")
	isDisabled := slices.ContainsFunc(tag.Attr, func(a html.Attribute) bool { return a.Key == "disabled" })
	f.hasPassword = f.hasPassword || kind == "password"
	if kind == "hidden" && name != "" && !isDisabled {
		f.hidden.Add(name, attribute(tag, "value"))
	}
}

func attribute(tag html.Token, name string) string {
	for _, a := range tag.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

// formFor returns the form that a POST to a path most likely stands for, or nil if the page has none. A matching action
// counts most, then a password field, then the order on the page.
func (p *loginPage) formFor(path string) *loginForm {
	if len(p.forms) == 0 {
		return nil
	}
	score := func(f *loginForm) (points int) {
		if f.actionPath == cutParameters(path) {
			points += 2
		}
		if f.hasPassword {
			points++
		}
		return points
	}
	return slices.MaxFunc(p.forms, func(a, b *loginForm) int { return score(a) - score(b) })
}

// withHiddenFields adds to the body of a form's POST those hidden fields that it does not set itself.
func (p *loginPage) withHiddenFields(path, body string) string {
	form := p.formFor(path)
	if form == nil {
		return body
	}
	given, _ := url.ParseQuery(body) // a malformed field is sent as it was given
	missing := url.Values{}
	for name, values := range form.hidden {
		if !given.Has(name) {
			missing[name] = values
		}
	}
	if len(missing) == 0 {
		return body
	}
	return body + "&" + missing.Encode()
}
