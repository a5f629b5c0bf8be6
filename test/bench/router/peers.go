package main

import (
	"cmp"
	"os/exec"
	"regexp"
)

// The other proxies use their defaults, except for what a plain reverse proxy on one core needs:
// one worker, no access log, no disk buffering, and keep-alive connections.

// version returns the first version number that a command prints.
func version(program, argument string) string {
	output, _ := exec.Command(program, argument).CombinedOutput() // starting the program reports errors
	return cmp.Or(regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(string(output)), "(unknown version)")
}

func (s *stage) startTraefik(p *proxy) error {
	if _, err := s.writeConfig(p, "traefik-routes.yml", traefikRoutes); err != nil {
		return err
	}
	config, err := s.writeConfig(p, "traefik.yml", traefikConfig)
	if err != nil {
		return err
	}
	p.version = version("traefik", "version")
	return s.start(p, "traefik", "--configFile="+config)
}

const traefikConfig = `
global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints:
  web: {address: "{{.Plain}}"}
  websecure: {address: "{{.Secure}}"}
providers: {file: {filename: "{{.Dir}}/traefik-routes.yml", watch: false}}
`

const traefikRoutes = `
http:
  routers:
    plain: {entryPoints: [web], rule: "Host(` + "`{{.Host}}`" + `)", service: web}
    secure: {entryPoints: [websecure], rule: "Host(` + "`{{.Host}}`" + `)", service: web, tls: {}}
    grpc: {entryPoints: [websecure], rule: "Host(` + "`{{.GRPCHost}}`" + `)", service: api, tls: {}}
  services:
    web: {loadBalancer: {servers: [{url: "http://{{.Replica}}"}]}}
    api: {loadBalancer: {servers: [{url: "h2c://{{.GRPCReplica}}"}]}}
tls: {certificates: [{certFile: "{{.Chain}}", keyFile: "{{.Key}}"}]}
`

func (s *stage) startCaddy(p *proxy) error {
	config, err := s.writeConfig(p, "Caddyfile", caddyConfig)
	if err != nil {
		return err
	}
	p.version = version("caddy", "version")
	return s.start(p, "caddy", "run", "--config", config)
}

const caddyConfig = `
{
	admin off
	persist_config off
	auto_https disable_redirects
	ocsp_stapling off
	servers {
		protocols h1 h2
	}
}
http://{{.Host}}:{{.PlainPort}} {
	bind 127.0.0.1
	reverse_proxy {{.Replica}}
}
https://{{.Host}}:{{.SecurePort}} {
	bind 127.0.0.1
	tls {{.Chain}} {{.Key}}
	reverse_proxy {{.Replica}}
}
https://{{.GRPCHost}}:{{.SecurePort}} {
	bind 127.0.0.1
	tls {{.Chain}} {{.Key}}
	reverse_proxy h2c://{{.GRPCReplica}}
}
`

func (s *stage) startNginx(p *proxy) error {
	config, err := s.writeConfig(p, "nginx.conf", nginxConfig)
	if err != nil {
		return err
	}
	p.version = version("nginx", "-v")
	return s.start(p, "nginx", "-p", s.dir, "-e", "stderr", "-c", config)
}

const nginxConfig = `
daemon off;
worker_processes 1;
pid {{.Dir}}/nginx.pid;
error_log stderr;
events { worker_connections 4096; }
http {
	access_log off;
	keepalive_requests 100000000;
	client_body_temp_path {{.Dir}}/nginx-body;
	proxy_temp_path {{.Dir}}/nginx-proxy;
	fastcgi_temp_path {{.Dir}}/nginx-fastcgi;
	uwsgi_temp_path {{.Dir}}/nginx-uwsgi;
	scgi_temp_path {{.Dir}}/nginx-scgi;
	upstream web {
		server {{.Replica}};
		keepalive 512;
		keepalive_requests 100000000;
	}
	upstream api {
		server {{.GRPCReplica}};
		keepalive 512;
		keepalive_requests 100000000;
	}
	ssl_certificate {{.Chain}};
	ssl_certificate_key {{.Key}};
	ssl_protocols TLSv1.2 TLSv1.3;
	server {
		listen {{.Secure}} ssl http2;
		server_name {{.GRPCHost}};
		location / {
			grpc_pass grpc://api;
			grpc_set_header Host $host;
			grpc_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
			grpc_set_header X-Forwarded-Proto $scheme;
			grpc_set_header X-Forwarded-Host $host;
		}
	}
	server {
		listen {{.Plain}};
		listen {{.Secure}} ssl http2 default_server;
		server_name {{.Host}};
		location / {
			proxy_pass http://web;
			proxy_http_version 1.1;
			proxy_max_temp_file_size 0;
			proxy_set_header Connection "";
			proxy_set_header Host $host;
			proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
			proxy_set_header X-Forwarded-Proto $scheme;
			proxy_set_header X-Forwarded-Host $host;
		}
	}
}
`
