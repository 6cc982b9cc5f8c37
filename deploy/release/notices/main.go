// Command notices writes the third-party notices for programs that were built from this module: the licences of Go and of every
// module that they link. Run it in the repository:
//
//	go run ./deploy/release/notices -o FILE PROGRAM...
//
// It fails if a module has no licence file. It needs only the standard library, the go command and the module cache, because the
// image's builder has no shell and no network.
package main

import (
	"flag"
	"log"
	"os"
)

func main() {
	log.SetFlags(0)
	log.SetPrefix("notices: ")
	output := flag.String("o", "", "The file to write.")
	flag.Parse()
	if *output == "" || flag.NArg() == 0 {
		log.Fatal("usage: notices -o FILE PROGRAM...")
	}
	if err := run(*output, flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func run(output string, programs []string) error {
	components, err := componentsOf(programs)
	if err != nil {
		return err
	}
	text, err := notices(components)
	if err != nil {
		return err
	}
	return os.WriteFile(output, []byte(text), 0o644) //nolint:gosec // Everybody may read it.
}
