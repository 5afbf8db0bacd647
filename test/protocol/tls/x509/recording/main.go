// Verifies the certificates that record.sh made with Go's crypto/x509 and crypto/tls. Reads lines
// "name|chain|roots|host|purpose|time" and writes each case with its certificates and Go's verdict.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"os"
	"strings"
	"time"
)

type verdict struct {
	Name    string `json:"name"`
	Chain   string `json:"chain"`
	Roots   string `json:"roots"`
	Host    string `json:"host"`
	Purpose string `json:"purpose"`
	Time    string `json:"time"`
	Error   string `json:"error"`
}

func main() {
	verdicts := []verdict{}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		f := strings.Split(lines.Text(), "|")
		v := verdict{f[0], read(f[1]), read(f[2]), f[3], f[4], f[5], ""}
		if err := judge(v); err != nil {
			v.Error = err.Error()
		}
		verdicts = append(verdicts, v)
	}
	out := json.NewEncoder(os.Stdout)
	out.SetEscapeHTML(false)
	out.SetIndent("", " ")
	if err := out.Encode(verdicts); err != nil {
		panic(err)
	}
}

func read(files string) string {
	text := ""
	for _, file := range strings.Fields(files) {
		bytes, err := os.ReadFile(file)
		if err != nil {
			panic(err)
		}
		text += string(bytes)
	}
	return text
}

func judge(v verdict) error {
	if v.Purpose == "pair" {
		_, err := tls.X509KeyPair([]byte(v.Chain), []byte(v.Roots))
		return err
	}
	now, err := time.Parse(time.RFC3339, v.Time)
	if err != nil {
		panic(err)
	}
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), DNSName: v.Host, CurrentTime: now,
	}
	if v.Purpose == "client" {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	roots, err := parse(v.Roots)
	if err != nil {
		return err
	}
	for _, root := range roots {
		options.Roots.AddCert(root)
	}
	chain, err := parse(v.Chain)
	if err != nil {
		return err
	}
	for _, other := range chain[1:] {
		options.Intermediates.AddCert(other)
	}
	_, err = chain[0].Verify(options)
	return err
}

func parse(text string) (found []*x509.Certificate, err error) {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return found, nil
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		found = append(found, certificate)
	}
}
