// Reads operations as lines of JSON (Operation in ../history.ts) and asks Porcupine whether they are linearizable. If they aren't,
// it writes a picture of them to the file that its argument names, and ends with status 1.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Kind, Of string
	Call     float64
	Return   *float64
	// Text or a number. null: there was nothing.
	Value    any
	Expected any
	Done     bool
	// For an add with an unknown outcome, how many others of those were called before it.
	rank int
}

// One thing that operations read and change.
type state struct {
	value any
	// The last fence of a lock. Fences, numbers and positions in the log only rise.
	number float64
	isHeld bool
	// How many adds with an unknown outcome have taken effect.
	unknownAdds int
}

func step(now state, op operation) (bool, state) {
	isKnown := op.Return != nil
	number, _ := op.Value.(float64)
	switch op.Kind {
	case "read":
		return now.value == op.Value, now
	case "write":
		return true, state{value: op.Value}
	case "swap":
		if isKnown && op.Done != (now.value == op.Expected) {
			return false, now
		}
		if now.value == op.Expected {
			return true, state{value: op.Value}
		}
		return true, now
	case "add":
		if isKnown {
			return number == now.number+1, state{number: number, unknownAdds: now.unknownAdds}
		}
		// These are interchangeable, so trying them in the order of their calls is enough. Otherwise, each one doubles the search.
		return op.rank == now.unknownAdds, state{number: now.number + 1, unknownAdds: now.unknownAdds + 1}
	case "append":
		return number > now.number, state{number: number}
	case "lock":
		return !now.isHeld && number > now.number, state{number: number, isHeld: true}
	case "unlock":
		return now.isHeld && number == now.number, state{number: now.number}
	}
	panic("unknown operation " + op.Kind)
}

var model = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		parts := map[string][]porcupine.Operation{}
		for _, each := range history {
			name := each.Input.(operation).Of
			parts[name] = append(parts[name], each)
		}
		result := [][]porcupine.Operation{}
		for _, part := range parts {
			result = append(result, part)
		}
		return result
	},
	Init: func() any { return state{} },
	Step: func(now, input, _ any) (bool, any) {
		isPossible, next := step(now.(state), input.(operation))
		return isPossible, next
	},
	DescribeOperation: func(input, _ any) string {
		op := input.(operation)
		return fmt.Sprint(op.Kind, " ", op.Of, " ", op.Expected, " ", op.Value)
	},
}

func main() {
	history := []porcupine.Operation{}
	lines := json.NewDecoder(os.Stdin)
	for {
		var op operation
		if err := lines.Decode(&op); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			fmt.Println(err)
			os.Exit(2)
		}
		end := int64(1) << 62
		if op.Return != nil {
			end = int64(*op.Return * 1e6)
		} else if op.Kind == "read" || op.Kind == "append" || op.Kind == "lock" {
			// Without an answer, these fit anywhere and change nothing that is checked: no client holds such a lock.
			continue
		}
		history = append(history, porcupine.Operation{Input: op, Call: int64(op.Call * 1e6), Return: end})
	}
	sort.Slice(history, func(a, b int) bool { return history[a].Call < history[b].Call })
	rank := 0
	for index := range history {
		if op := history[index].Input.(operation); op.Kind == "add" && op.Return == nil {
			op.rank = rank
			history[index].Input = op
			rank++
		}
	}
	result, info := porcupine.CheckOperationsVerbose(model, history, 5*time.Minute)
	fmt.Printf("%d operations: %s\n", len(history), result)
	if result != porcupine.Ok {
		if err := porcupine.VisualizePath(model, info, os.Args[1]); err != nil {
			fmt.Println(err)
		}
		os.Exit(1)
	}
}
