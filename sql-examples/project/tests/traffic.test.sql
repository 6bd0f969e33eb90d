GIVEN clicks VALUES
  ('/', TIMESTAMP '2026-03-02 09:00:10'),
  ('/', TIMESTAMP '2026-03-02 09:00:50'),
  ('/cart', TIMESTAMP '2026-03-02 09:00:55');

TEST 'a minute is counted when it ends, and a late click is dropped';
EXPECT clicks_per_minute EMPTY;
ADVANCE WATERMARK OF clicks TO TIMESTAMP '2026-03-02 09:01:00';
EXPECT clicks_per_minute (page, clicks) VALUES ('/', 2), ('/cart', 1);
GIVEN clicks VALUES ('/cart', TIMESTAMP '2026-03-02 09:00:59');
EXPECT clicks_per_minute (page, clicks) VALUES ('/', 2), ('/cart', 1);

TEST 'a page with two clicks in a minute is popular';
GIVEN clicks VALUES ('/', TIMESTAMP '2026-03-02 09:01:10');
EXPECT popular_pages VALUES ('/', '2026-03-02 09:00:00', 2);
