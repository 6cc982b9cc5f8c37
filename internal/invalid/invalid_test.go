package invalid

import (
	"errors"
	"io/fs"
	"testing"
)

func TestErrors(t *testing.T) {
	var errs Errors
	errs.Add("a", nil)
	if errs.Err() != nil {
		t.Errorf("without a mistake: %v", errs.Err())
	}
	errs.Addf("a", "%w: too small", fs.ErrInvalid)
	errs.Each("b", []string{"good", "bad", "bad"}, func(entry string) error {
		if entry == "good" {
			return nil
		}
		return errors.New("is " + entry)
	})
	errs.Add("c", errors.Join(Entry(3, fs.ErrExist), errors.Join(fs.ErrNotExist)))
	var outer Errors
	outer.Join(errs.Err())

	want := []Error{{"a", 0, nil}, {"b", 2, nil}, {"b", 3, nil}, {"c", 3, fs.ErrExist}, {"c", 0, fs.ErrNotExist}}
	got := Split(outer.Err())
	if len(got) != len(want) {
		t.Fatalf("%d errors: %v", len(got), got)
	}
	for i, err := range got {
		var e *Error
		if !errors.As(err, &e) || e.Setting != want[i].Setting || e.Entry != want[i].Entry || (want[i].Err != nil && !errors.Is(err, want[i].Err)) {
			t.Errorf("%d: %+v, want %+v", i, e, want[i])
		}
	}
	const text = "a: invalid argument: too small\nb: is bad\nb: is bad\nc: file already exists\nc: file does not exist"
	if said := outer.Err().Error(); said != text {
		t.Errorf("said\n%s", said)
	}
}
