"""The settings of the application that the recipe for Django completes."""

import os

INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
ALLOWED_HOSTS = ["testserver"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": "postgres",
        "ATOMIC_REQUESTS": True,
        "OPTIONS": {"server_side_binding": os.environ.get("BINDING") == "server"},
    }
}
