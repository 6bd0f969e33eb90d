"""Reads and writes rows. `django-admin shell` calls these functions."""

from contextlib import suppress
from decimal import Decimal

from django.apps import apps
from django.contrib.auth import authenticate
from django.contrib.auth.models import Permission, User
from django.contrib.sessions.backends.db import SessionStore
from django.db import IntegrityError, connection, transaction
from django.db.models import F

from blog.models import Author, Post, Tag


def seed() -> None:
    ann = Author.objects.create(email="ann@example.com", name="Ann", nickname="A")
    first = ann.post_set.create(
        title="First", body="Text", price=Decimal("9.99"), status="published", meta={"lang": "en"}
    )
    first.tags.set(Tag.objects.bulk_create([Tag(name="sql"), Tag(name="rust")]))
    ann.post_set.create(title="Second", body="Text", price=5)


def write() -> None:
    with transaction.atomic():
        bob, _ = Author.objects.get_or_create(email="bob@example.com", full_name="Bob")
        bob.post_set.create(title="Third", price=Decimal("20.50"))
        first = Post.objects.select_for_update().get(title="First")
        first.views = F("views") + 1
        first.save()
    try:
        with transaction.atomic():
            Author.objects.create(email="cy@example.com", full_name="Cy")
            Author.objects.create(email="ann@example.com", full_name="Another Ann")
    except IntegrityError:
        print("> duplicate refused")
    with suppress(InterruptedError), transaction.atomic():
        Post.objects.update(price=0)
        raise InterruptedError
    Post.objects.filter(title="Second").delete()


def read() -> None:
    print("> authors", Author.objects.filter(active=True).count())
    for post in Post.objects.select_related("author").prefetch_related("tags").order_by("id"):
        tags = ",".join(sorted(tag.name for tag in post.tags.all()))
        print(
            "> post", post.title, post.author.full_name, post.price, post.status, post.views, tags
        )
    print("> english", Post.objects.get(meta__lang="en").title)
    with connection.cursor() as cursor:
        cursor.execute(
            "CREATE MATERIALIZED VIEW author_totals AS "
            "SELECT a.full_name, count(*) AS posts, sum(p.price) AS total "
            "FROM blog_author a JOIN blog_post p ON p.author_id = a.id GROUP BY a.full_name"
        )
    for row in apps.get_model("blog", "AuthorTotal").objects.order_by("full_name"):
        print("> total", row.full_name, row.posts, row.total)


def log_in() -> None:
    user = User.objects.create_user("ann", password="only for tests")
    user.user_permissions.add(Permission.objects.get(codename="change_post"))
    session = SessionStore()
    session["user"] = authenticate(username="ann", password="only for tests").pk
    session.save()
    user = User.objects.get(pk=SessionStore(session.session_key)["user"])
    print(">", user.username, *user.get_all_permissions())
