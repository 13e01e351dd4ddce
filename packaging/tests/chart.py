"""Installs, upgrades and removes the Helm chart on a real Kubernetes API server: chart.py

`helm`, `etcd` and `kube-apiserver` must be on the path. There are no controllers and no kubelet, so no pod runs.
"""

import json
import secrets
import shutil
import ssl
import subprocess
import urllib.error
import urllib.request
from typing import Any

import yaml
from machine import PACKAGING, ROOT, isolate, run, until

WORK = ROOT / "target/lanes/chart"
SERVER, TOKEN = "https://127.0.0.1:6443", secrets.token_hex()
CERTIFICATE, KEY = WORK / "server.crt", WORK / "server.key"
CHART = [PACKAGING / "helm/ottla", "--set", "image=localhost/ottla"]
ALL_VALUES = {
    "replicas": 5,
    "config": {"log.retention.ms": 604800000, "auto.create.topics.enable": False},
    "storage": {"className": "fast"},
    "imagePullSecrets": [{"name": "registry"}],
    "env": [{"name": "OTTLA_LOG", "value": "debug"}],
    "volumes": [{"name": "tls", "secret": {"secretName": "tls"}}],
    "volumeMounts": [{"name": "tls", "mountPath": "/tls"}],
    "podAnnotations": {"example.org/team": "shop"},
    "podLabels": {"azure.workload.identity/use": True},
    "serviceAccount": {"name": "tiers", "annotations": {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/tiers"}},
    "networkPolicy": {"clients": [], "monitoring": [{"namespaceSelector": {"matchLabels": {"team": "sre"}}}]},
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "dedicated", "operator": "Exists"}],
}


def request(path: str, body: dict[str, Any] | None = None) -> tuple[int, str]:
    """The status and the body of the response; status 0 if there is none."""
    https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=CERTIFICATE))
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
    message = urllib.request.Request(SERVER + path, json.dumps(body).encode() if body else None, headers)
    try:
        response = urllib.request.build_opener(urllib.request.ProxyHandler({}), https).open(message, timeout=30)
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)
    return response.status, response.read().decode()


def validate(one: dict[str, Any], expected: int = 201) -> None:
    group = "api" if one["apiVersion"] == "v1" else "apis"
    plural = f"{one['kind'].lower()}s".replace("policys", "policies")
    path = f"/{group}/{one['apiVersion']}/namespaces/shop/{plural}"
    status, text = request(f"{path}?dryRun=All&fieldValidation=Strict", one)
    assert status == expected, text


def helm(*arguments: object, values: str | None = None) -> str:
    server = ["--kube-apiserver", SERVER, "--kube-token", TOKEN, "--kube-ca-file", CERTIFICATE]
    return run("helm", "--kubeconfig", "/dev/null", *server, "-n", "shop", *arguments, input=values, timeout=180)


def start_server() -> None:
    name = ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *name, "-keyout", KEY, "-out", CERTIFICATE)
    (WORK / "tokens.csv").write_text(f"{TOKEN},test,test,system:masters\n")
    flags = f"""--etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=127.0.0.1
        --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24 --token-auth-file=tokens.csv
        --tls-cert-file=server.crt --tls-private-key-file=server.key --disable-admission-plugins=ServiceAccount
        --service-account-key-file=server.key --service-account-signing-key-file=server.key
        --service-account-issuer={SERVER}"""
    for command in (["etcd"], ["kube-apiserver", *flags.split()]):
        subprocess.Popen(command, cwd=WORK, stdout=(WORK / f"{command[0]}.log").open("w"), stderr=subprocess.STDOUT)
    until(f"the API server is ready; its log is in {WORK}", lambda: request("/readyz")[0] == 200, 180)
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    assert request("/api/v1/namespaces", {"metadata": {"name": "shop", "labels": labels}})[0] == 201


def validate_pod(stateful: dict[str, Any]) -> None:
    """The API server checks mounts, claims and the security standard only when a controller creates the pod."""
    pod = {"apiVersion": "v1", "kind": "Pod", **stateful["template"]}
    pod["metadata"]["name"] = "ottla-0"
    for claim in stateful["volumeClaimTemplates"]:
        validate({"apiVersion": "v1", "kind": "PersistentVolumeClaim", **claim})
        name = claim["metadata"]["name"]
        pod["spec"]["volumes"].append({"name": name, "persistentVolumeClaim": {"claimName": name}})
    validate(pod)
    # These two show that the server is as strict as intended.
    validate({**pod, "spec": {**pod["spec"], "misspelled": 1}}, expected=400)
    validate({**pod, "spec": {**pod["spec"], "securityContext": {}}}, expected=403)


def main() -> None:
    isolate()
    shutil.rmtree(WORK, ignore_errors=True)
    WORK.mkdir(parents=True)
    start_server()
    for values in ({}, ALL_VALUES):
        objects = list(yaml.safe_load_all(helm("template", "ottla", *CHART, "-f", "-", values=json.dumps(values))))
        for one in objects:
            validate(one)
        [stateful] = [one["spec"] for one in objects if one["kind"] == "StatefulSet"]
        validate_pod(stateful)
    installed = "/apis/apps/v1/namespaces/shop/statefulsets/ottla"
    helm("install", "ottla", *CHART)
    helm("upgrade", "ottla", *CHART, "--set", "replicas=4")
    assert json.loads(request(installed)[1])["spec"]["replicas"] == 4
    helm("uninstall", "ottla")
    assert request(installed)[0] == 404
    print(f"Kubernetes {json.loads(request('/version')[1])['gitVersion']} accepts the chart")


main()
