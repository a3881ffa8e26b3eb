"""``sharing-affinity webhook``: admission of SharingAffinitySlices."""

import argparse
import sys

from sharing_affinity.process.command_errors import BAD_INPUT, FINDINGS, GOOD, NO_ACCESS
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._flags._arguments import positive_duration
lazy from sharing_affinity.cli.run import add_process, address, allow_any_user, own_namespace
lazy from sharing_affinity.kube.client import AccessError
lazy from sharing_affinity.kube.errors import ApiError, NoAnswerError
lazy from sharing_affinity.process import logs
lazy from sharing_affinity.runtime.app.webhook import app

_EPILOG = """\
examples:
  sharing-affinity webhook                        as in the webhook's pod
  sharing-affinity webhook --listen=:10250        on another port
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Add the parser of ``webhook``. Defaults are those of `webhook.app.Settings`."""
    parser = subparsers.add_parser(
        "webhook",
        help="run the admission webhook",
        description="Validate SharingAffinitySlices and SharingAffinityDrivers at admission, until SIGTERM "
        "or SIGINT. Durations are written like 60s or 90d; a plain number is in seconds.",
        epilog=_EPILOG,
    )
    add_process(parser, "Service and Secret")
    add = parser.add_argument
    default = " (default: %(default)s)"
    add(
        "--listen",
        type=address,
        default=":9443",
        metavar="HOST:PORT",
        help="address for the API server's requests; no host: all IPv4 and IPv6 addresses" + default,
    )
    add(
        "--service",
        metavar="NAME",
        default="sharing-affinity-webhook",
        help="Service of the webhook" + default,
    )
    add(
        "--secret",
        metavar="NAME",
        default="sharing-affinity-webhook",
        help="Secret of the certificate" + default,
    )
    add(
        "--configuration",
        metavar="NAME",
        default="sharing-affinity",
        help="ValidatingWebhookConfiguration that gets the certificate authority" + default,
    )
    add(
        "--certificate-host",
        action="append",
        default=[],
        metavar="NAME",
        help="further host name or address in the certificate; repeatable",
    )
    add(
        "--certificate-lifetime",
        type=positive_duration,
        default="90d",
        metavar="TIME",
        help="lifetime of a certificate; it is renewed in its last third" + default,
    )
    add(
        "--certificate-check",
        type=positive_duration,
        default="1m",
        metavar="TIME",
        help="time between checks of the certificate" + default,
    )


def run(args: argparse.Namespace) -> int:
    """Run the webhook. Exit codes: 2 port in use, 3 no access, 1 failure."""
    settings = app.Settings(
        kubeconfig=args.kubeconfig,
        context=args.context,
        impersonation=_arguments.impersonation(args),
        namespace=args.namespace or own_namespace(),
        listen=args.listen,
        http=args.http,
        service=args.service,
        secret=args.secret,
        configuration=args.configuration,
        hosts=tuple(args.certificate_host),
        lifetime=args.certificate_lifetime,
        check=args.certificate_check,
    )
    logs.configure(args.log_format, args.log_level)
    allow_any_user()
    try:
        app.main(settings)
    except (AccessError, ApiError, NoAnswerError) as error:
        print(f"sharing-affinity webhook: {error}", file=sys.stderr)
        return NO_ACCESS
    except OSError as error:
        print(f"sharing-affinity webhook: {error}", file=sys.stderr)
        return BAD_INPUT
    except Exception as error:
        print(f"sharing-affinity webhook: ended: {type(error).__name__}: {error}", file=sys.stderr)
        return FINDINGS
    return GOOD
