// Checks Tensor Chain's checkpoints and proofs with Go's golang.org/x/mod/sumdb, which shares no code with it.
//
//	check KEYS checkpoint FILE BLOCK_HASH...   the signatures, and the root over these block hashes if any are given
//	check KEYS inclusion FILE BLOCK_HASH       the signatures, and that this block is under the checkpoint
//	check KEYS consistency FILE OLD            the signatures of both, and that the newer extends the older
package main

import (
	"encoding/hex"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal("rejected: ", err)
	}
}

func require(holds bool, what string) {
	if !holds {
		log.Fatal("rejected: ", what)
	}
}

func read(path string) string { return string(must(os.ReadFile(path))) }

// open returns the tree of a checkpoint that a majority of the keys has signed.
func open(text string, keys []note.Verifier) tlog.Tree {
	signed := must(note.Open([]byte(text), note.VerifierList(keys...)))
	require(len(signed.Sigs) > len(keys)/2, "too few signatures")
	lines := strings.Split(signed.Text, "\n")
	require(len(lines) == 4 && lines[0] == keys[0].Name(), "not a checkpoint of this log")
	return tlog.Tree{N: must(strconv.ParseInt(lines[1], 10, 64)), Hash: must(tlog.ParseHash(lines[2]))}
}

// proof returns the number after `field`, the hashes that follow it, and the checkpoint.
func proof(text, format, field string) (int64, []tlog.Hash, string) {
	head, checkpoint, _ := strings.Cut(text, "\n\n")
	require(strings.HasPrefix(head, format+"\n"), "not a "+format)
	_, rest, _ := strings.Cut(head, "\n"+field+" ")
	lines := strings.Split(rest, "\n")
	var path []tlog.Hash
	for _, line := range lines[1:] {
		path = append(path, must(tlog.ParseHash(line)))
	}
	return must(strconv.ParseInt(lines[0], 10, 64)), path, checkpoint
}

func root(blockHashes []string) tlog.Hash {
	var stored []tlog.Hash
	reader := tlog.HashReaderFunc(func(indexes []int64) ([]tlog.Hash, error) {
		var hashes []tlog.Hash
		for _, index := range indexes {
			hashes = append(hashes, stored[index])
		}
		return hashes, nil
	})
	for n, hash := range blockHashes {
		stored = append(stored, must(tlog.StoredHashes(int64(n), must(hex.DecodeString(hash)), reader))...)
	}
	return must(tlog.TreeHash(int64(len(blockHashes)), reader))
}

func main() {
	log.SetFlags(0)
	var keys []note.Verifier
	for _, line := range strings.Split(read(os.Args[1]), "\n") {
		if line != "" && !strings.HasPrefix(line, "#") {
			keys = append(keys, must(note.NewVerifier(line)))
		}
	}
	kind, text, rest := os.Args[2], read(os.Args[3]), os.Args[4:]
	switch kind {
	case "checkpoint":
		tree := open(text, keys)
		require(len(rest) == 0 || tree == tlog.Tree{N: int64(len(rest)), Hash: root(rest)}, "another root")
	case "inclusion":
		index, path, checkpoint := proof(text, "c2sp.org/tlog-proof@v1", "index")
		tree := open(checkpoint, keys)
		check(tlog.CheckRecord(path, tree.N, tree.Hash, index, tlog.RecordHash(must(hex.DecodeString(rest[0])))))
	case "consistency":
		size, path, checkpoint := proof(text, "tensor-chain/consistency-proof@v1", "old")
		tree, old := open(checkpoint, keys), open(read(rest[0]), keys)
		require(size == old.N, "another old size")
		check(tlog.CheckTree(path, tree.N, tree.Hash, old.N, old.Hash))
	default:
		log.Fatal("unknown kind ", kind)
	}
	fmt.Println("accepted:", kind, os.Args[3])
}
