package comet_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
)

func (u *user) subscribeSerial(name string, serial, position uint64) {
	var marks resume.Marks
	if position > 0 {
		marks.Add(name, resume.Mark{Position: position})
	}
	u.subscribeWith(name, fmt.Sprintf(`{%q:%s,%q:%d}`, resume.Ext, marks.JSON(), resume.SerialExt, serial))
	u.w.settle()
}

// broughtBy returns the messages of one cursor, and their positions.
func (u *user) broughtBy(name string, serial uint64) (data []bayeux.RawJSON, positions []uint64) {
	for _, m := range u.all {
		if mark := resume.ParseMark(m.ExtField(resume.Ext).Field(name)); m.Data != "" && mark.Serial == serial {
			data, positions = append(data, m.Data), append(positions, mark.Position)
		}
	}
	return data, positions
}

func TestSerials(t *testing.T) {
	inWorld(t, func(w *world) {
		r, u := w.comet(), w.user()
		u.tracker = nil
		check := func(what, name string, serial uint64, want ...int) {
			w.Helper()
			w.settle()
			got, _ := u.broughtBy(name, serial)
			w.equal(what, got, want)
		}
		u.join(r, true).subscribeSerial("/d/*", 1, 0)
		r.publish("/d/a", 3)
		w.settle()
		_, at := u.broughtBy("/d/*", 1)
		u.subscribeSerial("/d/a", 1, at[0])
		r.publish("/d/a", 1)
		check("the pattern", "/d/*", 1, 1, 2, 3, 4)
		check("a channel that came later", "/d/a", 1, 2, 3, 4)

		u.subscribeSerial("/d/a", 2, at[1])
		u.subscribeSerial("/d/a", 2, at[0])
		u.subscribeSerial("/d/a", 1, at[0])
		r.publish("/d/a", 1)
		check("the replaced cursor", "/d/a", 1, 2, 3, 4)
		check("the highest serial", "/d/a", 2, 3, 4, 5)

		u.all = nil
		u.dial(true)
		u.send(fmt.Sprintf(`{"channel":"/meta/connect","clientId":"%%","ext":{%q:{"/d/a":%[2]s,"/d/*":%[2]s}}}`,
			resume.Ext, fmt.Sprintf(`{"position":%d,"serial":1}`, at[2])))
		check("after a connect with its serial", "/d/*", 1, 4, 5)
		check("after a connect with another", "/d/a", 2, 3, 4, 5)
	})
}

func TestRepeatedPublishOfFayeIsKeptOnce(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet()
		subscriber := w.user().join(r, true, "/d/a")
		for _, types := range []string{`"in-process","eventsource",`, `"in-process","eventsource",`, ""} {
			u := w.user()
			u.at = r
			u.dial(socket)
			u.send(`{"channel":"/meta/handshake","supportedConnectionTypes":[` + types + `"websocket","long-polling"]}`)
			w.settle()
			for _, rest := range []string{`1,"id":"a"`, `1,"id":"a"`, `1,"id":"b"`, `2,"id":"b"`} {
				u.send(`{"channel":"/d/a","clientId":"%","data":` + rest + `}`)
				w.settle()
			}
			confirmed := slices.DeleteFunc(u.all, func(m bayeux.Message) bool { return m.Channel != "/d/a" || !m.Successful })
			w.equal("confirmed", len(confirmed), 4)
		}
		w.equal("from two of Faye's clients, and another", subscriber.got, []int{1, 1, 2, 1, 1, 2, 1, 1, 1, 2})
	})
}
