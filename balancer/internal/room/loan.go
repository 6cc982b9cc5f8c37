package room

import "sync"

// LoanSize is the size of the buffers that a [Total] lends.
const LoanSize = 256 << 10

var loans = sync.Pool{New: func() any { return new([LoanSize]byte) }}

// Borrow returns an empty buffer that counts towards the total, or nil if a sixteenth of that is in use. It is for a body that is
// only collected to save CPU time. The loan ends with either GiveBack or ClaimLoan.
func (t *Total) Borrow() []byte {
	if c := (Claim{total: t}); !c.takeBelow(LoanSize, t.size/16) {
		return nil
	}
	return loans.Get().(*[LoanSize]byte)[:0]
}

// GiveBack ends the loan of a buffer that nothing refers to any more.
func (t *Total) GiveBack(buffer []byte) {
	loans.Put((*[LoanSize]byte)(buffer[:LoanSize]))
	t.ClaimLoan().Shrink(0)
}

// ClaimLoan turns a loan into a claim, and leaves its buffer to the garbage collector.
func (t *Total) ClaimLoan() *Claim { return &Claim{total: t, held: LoanSize} }
