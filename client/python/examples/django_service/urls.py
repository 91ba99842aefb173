"""A view that reads the setting."""

# Django has no type annotations, and the linters run without it.
# mypy: disable-error-code="import-not-found, import-untyped"

from django.http import HttpResponse
from django.urls import path

from .unum import greeting

urlpatterns = [path("", lambda request: HttpResponse(greeting.get()))]
