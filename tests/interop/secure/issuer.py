"""An issuer of tokens for tests: [PORT]. Prints its URL. GET /keys, POST /token as in OpenID Connect; POST /rotate makes a new key.

Any client that has the password `secret` gets a token for a minute, with its own name and the group `robots`."""

import base64
import http.server
import json
import subprocess
import sys
import tempfile
import time


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments, data=None):
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


class Key:
    def __init__(self, name):
        self.name = name
        self.file = tempfile.NamedTemporaryFile(suffix=".pem")
        self.file.write(openssl("genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"))
        self.file.flush()
        modulus = openssl("rsa", "-in", self.file.name, "-noout", "-modulus").decode().strip().split("=")[1]
        n = encoded(bytes.fromhex(modulus))
        self.public = {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": name, "n": n, "e": "AQAB"}

    def token(self, user):
        now = int(time.time())
        claims = {"iss": url, "aud": "kafka", "sub": user, "iat": now, "exp": now + 60, "groups": ["robots"]}
        parts = [{"alg": "RS256", "typ": "JWT", "kid": self.name}, claims]
        message = ".".join(encoded(json.dumps(part).encode()) for part in parts)
        signature = openssl("dgst", "-sha256", "-sign", self.file.name, data=message.encode())
        return f"{message}.{encoded(signature)}"


class Issuer(http.server.BaseHTTPRequestHandler):
    key = Key("1")

    def do_GET(self):
        self.reply(200, {"keys": [self.key.public]})

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/rotate":
            Issuer.key = Key(self.key.name + "1")
            return self.reply(200, {})
        credentials = self.headers.get("Authorization", "").removeprefix("Basic ")
        user, _, password = base64.b64decode(credentials).decode().partition(":")
        if password != "secret":
            return self.reply(401, {"error": "invalid_client"})
        self.reply(200, {"access_token": self.key.token(user), "token_type": "Bearer", "expires_in": 60})

    def reply(self, status, body):
        body = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if sys.argv[1:] else 0), Issuer)
url = f"http://127.0.0.1:{server.server_port}"
print(url, flush=True)
server.serve_forever()
