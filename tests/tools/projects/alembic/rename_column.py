"""A revision written by hand, because autogenerate takes a rename for a drop and an addition."""

from alembic import op

revision = "rename"
down_revision = "first"


def upgrade() -> None:
    op.alter_column("authors", "name", new_column_name="full_name")


def downgrade() -> None:
    op.alter_column("authors", "full_name", new_column_name="name")
