"""Django's own settings. Unum needs none."""

ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
ROOT_URLCONF = "django_service.urls"
WSGI_APPLICATION = "django_service.wsgi.application"
