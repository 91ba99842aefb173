"""Only the processes that serve requests import this module, so the node starts here."""

# Django has no type annotations, and the linters run without it.
# mypy: disable-error-code="import-not-found, import-untyped"

import os

from django.core.wsgi import get_wsgi_application

from .unum import node

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "django_service.settings")

application = get_wsgi_application()
node.start()
node.withdraw_on_sigterm()
