# Uses a database with Rails's Active Record, and prints what it reads as JSON.
require "active_record"
require "json"

ActiveRecord::Base.establish_connection(ARGV[0])
ActiveRecord::Migration.verbose = false
ActiveRecord::Schema.define(version: 1) do
  create_table :orders do |t|
    t.decimal :price, precision: 10, scale: 2
    t.text :tags, array: true
    t.jsonb :doc
    t.interval :lasts
    t.timestamps
  end
  add_column :orders, :at, :timestamptz
  add_index :orders, :price
end

class Order < ActiveRecord::Base
  attribute :lasts, :interval
end

at = Time.utc(2020, 1, 2, 3, 4, Rational("5.006"))
(1..3).each { |n| Order.create!(price: 2, tags: ["a", nil], doc: { n: n }, lasts: n.days, at: at) }
Order.transaction { Order.lock.last.update!(price: "2.50") }
code = begin
  Order.transaction { [4, 1].each { |id| Order.create!(id: id) } }
rescue ActiveRecord::RecordNotUnique => error
  error.cause.result.error_field(PG::PG_DIAG_SQLSTATE)
end

rows = Order.where(id: [3, 4]).map(&:as_json)
schema = ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string
puts JSON.generate(code: code, rows: rows, schema: schema)
