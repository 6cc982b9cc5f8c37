// Package object shares values, maps, lists and counters among the comets of a cloud, and calls services on them
// ([NewService]). It speaks the protocol of CometD's OortObject, so Go and Java comets can share one object.
//
// An object has a name, and a part on each comet that has made it. A comet changes only its own part, and has a copy of
// all the others, so reading never waits for the network. Nothing is stored: a part goes when its comet leaves. Without a
// cloud, there is only the own part. All methods may be called from any goroutine.
//
//	[Object]  one value for each comet    OortObject
//	[Map]     entries                     OortStringMap, OortLongMap
//	[List]    elements                    OortList
//	[Long]    a number, and their sum     OortLong
//
// Values are kept as encoding/json writes them, so what is read is a copy. A value or key from another comet that does
// not decode is left out and logged. A change of an entry or element costs the same in a part of any size.
//
// # Guarantees
//
//   - Other comets see the changes of a part in their order. After a loss, they skip to a later state.
//   - After any cut or restart, all comets come to see the same parts again: at once if a later message shows the loss,
//     and otherwise with the next check, every 10 s.
//   - A part is forgotten when its comet leaves the cloud or closes the object. If that comet does not say that it has
//     closed it, as CometD does not, this takes 30 s. A CometD server cannot forget the part of a comet that stays, so
//     Close leaves it an empty or zero one.
//   - Comets that do not have the object get no messages about it.
//
// # Size
//
// A part travels as one message. A change that would make it larger than [DefaultPartSize], which every comet takes, fails
// with [ErrTooLarge]. Among Halley's comets, [PartSize] allows up to [MaxPartSize]. If a peer then takes less, it does not
// see the part, and the owner logs that; a CometD server first closes its link once.
//
//	to Halley  16 MiB ([oort.Config.MaxMessageSize]); a CometD server pushes 1 MiB at most (maxSendBayeuxMessageSize)
//	to CometD  64 KiB (ws.maxMessageSize)
//
// A part that a peer asks for waits while that peer's queue is half full. Changes do not wait, and each Set sends the whole
// part: a burst that fills the queue (64 MiB by default) ends the peer's session, as any other messages would.
//
// Of each other comet, an object keeps at most MaxPartSize and [MaxItems], and 1 MiB of items that came too early.
//
// Jetty's JSON parser, which CometD uses by default, takes a member called "class" or "x-class" for the name of a Java
// class, and can fail on the whole message. Use neither as a key or a field in an object or service that such a server has.
// It would not get the part. A call or result would close the link once, and fail with those that are sent with it.
//
// # Listeners
//
// A listener first hears of all that there is, and then of each change, the own ones too. A part that arrives, is replaced
// or goes is told item by item. Each listener is called by a goroutine of its own, with no lock held, so it may block and
// may use the object. If it falls 4 MiB behind, the further changes of each key are merged into one, and the keys come in
// no order. A call that is under way may outlast stop and Close.
//
// # Wire
//
// The comets observe /oort/objects/NAME. There an owner sends its whole part, or one item, with the next version:
//
//	{"oort.info.url":"<the owner's>","oort.info.name":"NAME","oort.info.version":7,"oort.info.object":{"ann":1}}
//	{…,"oort.info.version":8,"oort.info.type":"oort.map.entry","oort.info.action":"oort.map.put",
//	  "oort.info.object":{"oort.map.key":"bob","oort.map.value":2}}
//
// A comet gets the whole part when it subscribes. If it misses a version, it publishes the action "oort.object.pull" on
// /service/oort/objects/NAME, after 200 ms and then with pauses that grow from 2 s to 10 s. The answer, one a second at
// most, is the part with the action "oort.object.push" and with the asker as "oort.info.peer". A push without that is
// answered like a pull. CometD pushes on the service channel, and this package on the other.
//
// CometD's versions begin at 0, and this package's at the time in microseconds. CometD ignores two more fields.
// "halley.closed" marks the last message of an object. "halley.version" repeats the version in each whole part. At each
// check it is sent without a part, and with -1 as "oort.info.version". A peer that never sends it is also pushed the part.
//
// A call is published on /service/oort/service/NAME, or for all on /oort/service/NAME, and its result on the first of
// these with /result:
//
//	{"oort.service.id":1,"oort.service.url":"<the caller's>","oort.service.parameter":5,"halley.timeout":5000}
//	{"oort.service.id":1,"oort.service.url":"<the called one's>","oort.service.result":true,"oort.service.data":6}
//
// A failure with "halley.declined" ("ignored" or "busy") leaves a call to all open for the others. It is not sent for one
// without "halley.timeout", since CometD takes the first answer.
//
// # Goroutines and locks
//
// There are only timers, the listeners' goroutines while changes wait, and one for each running handler. An object's lock
// comes after that of the cloud's components, and before the cloud's, the comet's and a listener's own. A service's is a
// leaf.
package object
