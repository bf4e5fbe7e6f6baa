"""A node's SSH host key and its certificates."""

import base64
import datetime
import ipaddress

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

KEY = "ssh-rsa " + base64.b64encode(b"\0\0\0\x07ssh-rsa one").decode()


def make_key():
    return ec.generate_private_key(ec.SECP256R1())


def encode_key(key):
    form = serialization.PrivateFormat.PKCS8
    return key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption()).decode()


def certificate(*names, days=100, issuer="pve1.example", key=None):
    """Return the PEM text of a new certificate with these names and addresses in its SAN."""
    key = key or make_key()
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, issuer)])
    end = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=days, minutes=5)
    sans = []
    for name in names:
        try:
            sans.append(x509.IPAddress(ipaddress.ip_address(name)))
        except ValueError:
            sans.append(x509.DNSName(name))
    made = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(end - datetime.timedelta(days=400))
        .not_valid_after(end)
        .add_extension(x509.SubjectAlternativeName(sans), False)
        .sign(key, hashes.SHA256())
    )
    return made.public_bytes(serialization.Encoding.PEM).decode()
