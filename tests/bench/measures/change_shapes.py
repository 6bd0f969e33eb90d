"""Everyday views, each with a change of one row that alters few rows of its result."""

from dataclasses import dataclass

# There are always 3 shops and 2 tenants. A customer has 10 orders, and 20 orders are disputed.
TABLES = """
CREATE TABLE shops (id int PRIMARY KEY, name text, visits bigint);
CREATE TABLE customers (id bigint PRIMARY KEY, tenant int, name text, referrer bigint);
CREATE TABLE cards (tenant int, holder text, points bigint, PRIMARY KEY (tenant, holder));
CREATE TABLE campaigns (id bigint PRIMARY KEY, first_order bigint, last_order bigint);
CREATE TABLE parcels (id bigint PRIMARY KEY, orders bigint[]);
CREATE TABLE orders (
  id bigint PRIMARY KEY, tenant int, shop int, customer bigint, status text, cents bigint,
  placed timestamptz);
INSERT INTO shops SELECT n, 'shop ' || n, 0 FROM generate_series(0, 2) n;
INSERT INTO customers
  SELECT n, n % 2, 'customer ' || n, CASE WHEN n > 0 THEN n / 10 END
  FROM generate_series(0, {rows} / 10 - 1) n;
INSERT INTO cards SELECT tenant, name, 0 FROM customers;
INSERT INTO campaigns VALUES (0, 1, 2);
INSERT INTO parcels VALUES (0, ARRAY[1, 2]);
INSERT INTO orders
  SELECT n, (n / 10) % 2, n % 3, n / 10, CASE WHEN n < 20 THEN 'disputed' ELSE 'paid' END,
    n::bigint * 7919 % 1000003, now() - ({rows} - n) * interval '1 second'
  FROM generate_series(0, {rows} - 1) n
"""

# In a change, {n} counts from 1, and {id} is a new key above all others.
NEW_ORDER = "INSERT INTO orders VALUES ({id}, {n} % 2, {n} % 3, {n}, 'paid', 1, now())"


@dataclass(frozen=True)
class Shape:
    """`value` is an expression over the result, whose sum is checked."""

    name: str
    select: str
    value: str
    change: str = NEW_ORDER


def by_shop(name: str, aggregate: str, value: str = "x") -> Shape:
    return Shape(name, f"SELECT shop, {aggregate} AS x FROM orders GROUP BY shop", value)


AGGREGATES = [
    by_shop("sum", "sum(cents)"),
    by_shop("max", "max(placed)", "extract(epoch FROM x)::bigint"),
    by_shop("count-distinct", "count(DISTINCT cents)"),
    by_shop("percentile", "percentile_cont(0.95) WITHIN GROUP (ORDER BY cents)", "x::bigint"),
    by_shop("last-of-array", "(array_agg(cents ORDER BY id DESC))[1]"),
    Shape(
        "last-30-days",
        "SELECT shop, count(*) AS x FROM orders WHERE placed > now() - interval '30 days'"
        " GROUP BY shop",
        "x",
    ),
    Shape(
        "documents",
        "SELECT c.id, jsonb_agg(jsonb_build_object('cents', o.cents) ORDER BY o.id) AS x"
        " FROM customers c LEFT JOIN orders o ON o.customer = c.id GROUP BY c.id",
        "jsonb_array_length(x)",
    ),
]

RANKINGS = [
    Shape("top-ten", "SELECT id, cents FROM orders ORDER BY cents DESC, id LIMIT 10", "cents"),
    Shape(
        "latest-of-customer",
        "SELECT DISTINCT ON (customer) customer, id FROM orders ORDER BY customer, id DESC",
        "id",
    ),
    Shape(
        "latest-of-shop",
        "SELECT DISTINCT ON (shop) shop, id, cents FROM orders ORDER BY shop, id DESC",
        "id",
    ),
    Shape(
        "lateral-top-three",
        "SELECT s.name, o.id FROM shops s, LATERAL"
        " (SELECT id FROM orders WHERE shop = s.id ORDER BY id DESC LIMIT 3) o",
        "id",
    ),
    Shape(
        "lag",
        "SELECT id, lag(cents) OVER (PARTITION BY shop ORDER BY id) AS x FROM orders",
        "x",
    ),
    Shape(
        "running-total",
        "SELECT id, sum(cents) OVER (PARTITION BY shop ORDER BY id) AS x FROM orders",
        "x",
    ),
    Shape(
        "leaderboard",
        "SELECT customer, rank() OVER (ORDER BY sum(cents) DESC) AS x FROM orders GROUP BY 1",
        "x",
    ),
]

SHOP_COUNTS = (
    "SELECT s.name, count(o.id) AS x FROM shops s {} orders o ON o.shop = s.id GROUP BY s.name"
)
JOINS = [
    Shape(
        "join",
        "SELECT o.id, c.name FROM orders o JOIN customers c ON c.id = o.customer",
        "length(name)",
        "UPDATE customers SET name = name || '!' WHERE id = {n}",
    ),
    Shape("inner-join-count", SHOP_COUNTS.format("JOIN"), "x"),
    Shape("left-join-count", SHOP_COUNTS.format("LEFT JOIN"), "x"),
    Shape(
        "exists",
        "SELECT id FROM shops s WHERE EXISTS (SELECT 1 FROM orders WHERE shop = s.id)",
        "id",
    ),
    Shape(
        "unused-column",
        SHOP_COUNTS.format("JOIN"),
        "x",
        "UPDATE shops SET visits = visits + 1 WHERE id = {n} % 3",
    ),
    Shape(
        "filtered-join",
        "SELECT o.id, s.visits FROM orders o JOIN shops s ON s.id = o.shop"
        " WHERE o.status = 'disputed'",
        "visits",
        "UPDATE shops SET visits = visits + 1 WHERE id = {n} % 3",
    ),
    Shape(
        "tenant-join",
        "SELECT o.id, k.points FROM orders o"
        " LEFT JOIN customers c ON c.tenant = o.tenant AND c.id = o.customer"
        " LEFT JOIN cards k ON k.tenant = o.tenant AND k.holder = c.name",
        "points",
        "UPDATE cards SET points = points + 1 WHERE tenant = 0 AND holder = 'customer 0'",
    ),
    Shape(
        "range-join",
        "SELECT c.id, o.cents FROM campaigns c"
        " JOIN orders o ON o.id BETWEEN c.first_order AND c.last_order",
        "cents",
        "INSERT INTO campaigns VALUES ({id}, {n}, {n} + 1)",
    ),
    Shape(
        "array-join",
        "SELECT p.id, o.cents FROM parcels p JOIN orders o ON o.id = ANY (p.orders)",
        "cents",
        "INSERT INTO parcels VALUES ({id}, ARRAY[{n}, {n} + 1])",
    ),
    Shape(
        "recursion",
        "WITH RECURSIVE tree (id, depth) AS (SELECT id, 0 FROM customers WHERE referrer IS NULL"
        " UNION ALL SELECT c.id, depth + 1 FROM customers c JOIN tree ON c.referrer = tree.id)"
        " SELECT * FROM tree",
        "depth",
        "INSERT INTO customers VALUES ({id}, 0, 'new', {n})",
    ),
]

SUBQUERIES = [
    Shape("not-in", "SELECT id FROM customers WHERE id NOT IN (SELECT customer FROM orders)", "id"),
    Shape(
        "above-average",
        "SELECT id FROM orders WHERE cents > (SELECT 1.9 * avg(cents) FROM orders)",
        "id",
    ),
    Shape(
        "above-shop-average",
        "SELECT id FROM orders o"
        " WHERE cents > (SELECT 1.9 * avg(cents) FROM orders WHERE shop = o.shop)",
        "id",
    ),
]

SHAPES = [*AGGREGATES, *RANKINGS, *JOINS, *SUBQUERIES]
