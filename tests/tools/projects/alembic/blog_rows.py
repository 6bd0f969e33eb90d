"""Reads and writes rows with SQLAlchemy. The arguments name the functions to call."""

import os
import sys
from decimal import Decimal

import sqlalchemy as sa
from blog_models import Author, Post, Status, Tag
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import Session, joinedload, selectinload

engine = sa.create_engine(os.environ["DATABASE_URL"].replace("postgresql", "postgresql+psycopg"))


def seed() -> None:
    first = Post(title="First", body="Text", price=Decimal("9.99"), status=Status.published)
    first.meta = {"lang": "en"}
    first.tags = [Tag(name="sql"), Tag(name="rust")]
    second = Post(title="Second", body="Text", price=5)
    with Session(engine) as session, session.begin():
        session.add(Author(email="ann@example.com", name="Ann", posts=[first, second]))


def write() -> None:
    with Session(engine) as session, session.begin():
        third = Post(title="Third", price=Decimal("20.50"))
        session.add(Author(email="bob@example.com", full_name="Bob", posts=[third]))
        session.scalar(sa.select(Post).filter_by(title="First").with_for_update()).views += 1
        session.delete(session.scalar(sa.select(Post).filter_by(title="Second")))
    try:
        with Session(engine) as session, session.begin():
            session.add(Author(email="cy@example.com", full_name="Cy"))
            session.flush()
            session.add(Author(email="ann@example.com", full_name="Another Ann"))
    except IntegrityError:
        print("> duplicate refused")


def read() -> None:
    with Session(engine) as session:
        print("> authors", session.scalar(sa.select(sa.func.count()).where(Author.active)))
        query = sa.select(Post).options(joinedload(Post.author), selectinload(Post.tags))
        for post in session.scalars(query.order_by(Post.id)):
            tags = ",".join(sorted(tag.name for tag in post.tags))
            author = post.author.full_name
            print("> post", post.title, author, post.price, post.status.value, post.views, tags)
        english = sa.select(Post.title).where(Post.meta["lang"].astext == "en")
        print("> english", session.scalar(english))
    with engine.begin() as connection:
        connection.exec_driver_sql(
            "CREATE MATERIALIZED VIEW author_totals AS "
            "SELECT a.full_name, count(*) AS posts, sum(p.price) AS total "
            "FROM authors a JOIN posts p ON p.author_id = a.id GROUP BY a.full_name"
        )
    totals = sa.Table("author_totals", sa.MetaData(), autoload_with=engine)
    with engine.connect() as connection:
        for row in connection.execute(sa.select(totals).order_by(totals.c.full_name)):
            print("> total", *row)


if __name__ == "__main__":
    for step in sys.argv[1:]:
        {"seed": seed, "write": write, "read": read}[step]()
