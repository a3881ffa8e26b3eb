// Command test is the one program of the test image: pods of the end-to-end tests run it, and it is the pause
// container of their sandboxes. Static and without dependencies, so that the image is a single file.
package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"sort"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const usage = `usage: test pause            wait for SIGTERM, reaping children
       test sleep SECONDS    the same for at most SECONDS
       test env [NAME...]    print the environment, or these variables, sorted, as NAME=value
       test dial HOST:PORT   open a TCP connection within 5 seconds and say so
       test serve PORT WAIT  after WAIT seconds, answer each TCP connection with the host name, until SIGTERM
       test ask HOST:PORT    connect 50 times a second and print each answer or failure, until SIGTERM
       test links            print the names of the network interfaces
       test open FILE        print the type of FILE and its first 8 bytes
       test exit CODE        end with CODE`

func main() {
	arguments := os.Args[1:]
	if len(arguments) == 0 {
		arguments = []string{"pause"}
	}
	switch command := arguments[0]; {
	case command == "pause" && len(arguments) == 1:
		wait(nil)
	case command == "sleep" && len(arguments) == 2:
		seconds, err := strconv.ParseFloat(arguments[1], 64)
		if err != nil {
			fail(err.Error())
		}
		wait(time.After(time.Duration(seconds * float64(time.Second))))
	case command == "env":
		printEnvironment(arguments[1:])
	case command == "dial" && len(arguments) == 2:
		connection, err := net.DialTimeout("tcp", arguments[1], 5*time.Second)
		if err != nil {
			fail(err.Error())
		}
		fmt.Println("connected to", connection.RemoteAddr())
	case command == "serve" && len(arguments) == 3:
		seconds, err := strconv.ParseFloat(arguments[2], 64)
		if err != nil {
			fail(err.Error())
		}
		time.AfterFunc(time.Duration(seconds*float64(time.Second)), func() { serve(arguments[1]) })
		wait(nil)
	case command == "ask" && len(arguments) == 2:
		go func() {
			for range time.Tick(20 * time.Millisecond) {
				fmt.Println(ask(arguments[1]))
			}
		}()
		wait(nil)
	case command == "links" && len(arguments) == 1:
		links, err := net.Interfaces()
		if err != nil {
			fail(err.Error())
		}
		for _, link := range links {
			fmt.Println(link.Name)
		}
	case command == "open" && len(arguments) == 2:
		printStart(arguments[1])
	case command == "exit" && len(arguments) == 2:
		code, err := strconv.Atoi(arguments[1])
		if err != nil {
			fail(err.Error())
		}
		os.Exit(code)
	default:
		fail(usage)
	}
}

// wait returns on SIGTERM or SIGINT, or when over fires. As process 1 of a sandbox it inherits orphans and reaps them.
func wait(over <-chan time.Time) {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGCHLD)
	for {
		select {
		case <-over:
			return
		case received := <-signals:
			if received != syscall.SIGCHLD {
				return
			}
			for {
				pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil)
				if pid <= 0 || err != nil {
					break
				}
			}
		}
	}
}

// serve answers each connection to a port with the host name, which is the name of the pod.
func serve(port string) {
	name, err := os.Hostname()
	if err != nil {
		fail(err.Error())
	}
	listener, err := net.Listen("tcp", ":"+port)
	if err != nil {
		fail(err.Error())
	}
	for {
		connection, err := listener.Accept()
		if err != nil {
			fail(err.Error())
		}
		fmt.Fprint(connection, name)
		connection.Close()
	}
}

// ask returns what a server answers on a new connection, or a line that begins with "failed".
func ask(address string) string {
	connection, err := net.DialTimeout("tcp", address, 10*time.Second)
	if err != nil {
		return "failed: " + err.Error()
	}
	defer connection.Close()
	connection.SetDeadline(time.Now().Add(10 * time.Second))
	answer, err := io.ReadAll(connection)
	if err != nil || len(answer) == 0 {
		return fmt.Sprint("failed: no answer: ", err)
	}
	return string(answer)
}

// printEnvironment prints NAME=value lines; a wanted variable that is not set is left out.
func printEnvironment(wanted []string) {
	lines := os.Environ()
	sort.Strings(lines)
	for _, line := range lines {
		name, _, _ := strings.Cut(line, "=")
		if len(wanted) == 0 || contains(wanted, name) {
			fmt.Println(line)
		}
	}
}

// printStart prints the type of a file, "Dc" for a character device, and its first bytes in quotes.
func printStart(path string) {
	file, err := os.Open(path)
	if err != nil {
		fail(err.Error())
	}
	info, err := file.Stat()
	if err != nil {
		fail(err.Error())
	}
	start := make([]byte, 8)
	length, err := file.Read(start)
	if err != nil {
		fail(err.Error())
	}
	fmt.Printf("%s%q\n", strings.Trim(info.Mode().Type().String(), "-"), start[:length])
}

func contains(names []string, name string) bool {
	for _, candidate := range names {
		if candidate == name {
			return true
		}
	}
	return false
}

func fail(message string) {
	fmt.Fprintln(os.Stderr, message)
	os.Exit(2)
}
