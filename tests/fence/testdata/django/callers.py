"""Calls the recipe for Django in the way that the argument names."""

# ruff: noqa: E402 (models can be imported only after django.setup)

import os
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

import django

django.setup()

import raftlock
from django.conf import settings
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.test import Client, TestCase
from django.urls import path
from report import add_line

locks = raftlock.Client()
turns = threading.Barrier(2, timeout=60)


def view(request: HttpRequest) -> HttpResponse:
    add_line(locks, "atomic")
    return HttpResponse()


@transaction.non_atomic_requests
def marked_view(request: HttpRequest) -> HttpResponse:
    for _ in range(2):
        turns.wait()
        add_line(locks, os.environ["LINE"])
    return HttpResponse()


settings.ROOT_URLCONF = __name__
urlpatterns = [path("view", view), path("marked", marked_view)]


class UsersTest(TestCase):
    def runTest(self) -> None:
        add_line(locks, "rolled back")


match sys.argv[1]:
    case "view":
        Client().post("/view")
    case "marked-views":
        with ThreadPoolExecutor() as pool:
            answers = list(pool.map(lambda _: Client().post("/marked"), range(2)))
        assert [answer.status_code for answer in answers] == [200, 200]
    case "no-autocommit":
        transaction.set_autocommit(False)
        add_line(locks, "manual")
    case "test-case":
        assert unittest.TextTestRunner().run(unittest.TestSuite([UsersTest()])).wasSuccessful()
