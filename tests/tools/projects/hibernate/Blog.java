import jakarta.persistence.LockModeType;
import java.math.BigDecimal;
import java.util.stream.Collectors;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;
import org.hibernate.exception.ConstraintViolationException;

/** Migrates, reads and writes with Hibernate. The argument names the step. */
public class Blog {
    public static void main(String[] arguments) {
        switch (arguments[0]) {
            case "create" -> {
                try (SessionFactory factory = open(FirstModel.class, "update")) {
                    factory.inTransaction(Blog::seed);
                }
            }
            case "update" -> open(SecondModel.class, "update").close();
            case "use" -> {
                try (SessionFactory factory = open(SecondModel.class, "validate")) {
                    write(factory);
                    factory.inTransaction(Blog::read);
                    readView(factory);
                }
            }
            default -> throw new IllegalArgumentException("unknown step " + arguments[0]);
        }
    }

    static SessionFactory open(Class<?> model, String schemaAction) {
        Configuration configuration = new Configuration()
                .setProperty("jakarta.persistence.jdbc.url", System.getenv("JDBC_URL"))
                .setProperty("hibernate.hbm2ddl.auto", schemaAction)
                .setProperty("hibernate.hbm2ddl.halt_on_error", "true")
                .setProperty("hibernate.show_sql", "true");
        for (Class<?> entity : model.getDeclaredClasses()) {
            if (!entity.isEnum()) {
                configuration.addAnnotatedClass(entity);
            }
        }
        return configuration.buildSessionFactory();
    }

    static void seed(Session session) {
        var ann = new FirstModel.Author();
        ann.email = "ann@example.com";
        ann.name = "Ann";
        session.persist(ann);
        var first = firstPost(ann, "First", "9.99");
        first.status = FirstModel.Status.published;
        first.meta.put("lang", "en");
        for (String name : new String[] {"sql", "rust"}) {
            var tag = new FirstModel.Tag();
            tag.name = name;
            first.tags.add(tag);
        }
        session.persist(first);
        session.persist(firstPost(ann, "Second", "5"));
    }

    static FirstModel.Post firstPost(FirstModel.Author author, String title, String price) {
        var post = new FirstModel.Post();
        post.author = author;
        post.title = title;
        post.body = "Text";
        post.price = new BigDecimal(price);
        return post;
    }

    static SecondModel.Author addAuthor(Session session, String email, String name) {
        var author = new SecondModel.Author();
        author.email = email;
        author.fullName = name;
        session.persist(author);
        return author;
    }

    static SecondModel.Post lockPost(Session session, String title) {
        String query = "from Post where title = :title";
        return session.createSelectionQuery(query, SecondModel.Post.class)
                .setParameter("title", title)
                .setLockMode(LockModeType.PESSIMISTIC_WRITE)
                .getSingleResult();
    }

    static void write(SessionFactory factory) {
        factory.inTransaction(session -> {
            var third = new SecondModel.Post();
            third.author = addAuthor(session, "bob@example.com", "Bob");
            third.title = "Third";
            third.price = new BigDecimal("20.50");
            session.persist(third);
            lockPost(session, "First").views += 1;
            session.remove(lockPost(session, "Second"));
        });
        try {
            factory.inTransaction(session -> {
                addAuthor(session, "cy@example.com", "Cy");
                addAuthor(session, "ann@example.com", "Another Ann");
                session.flush();
            });
        } catch (ConstraintViolationException error) {
            if (!"23505".equals(error.getSQLState())) {
                throw error;
            }
            System.out.println("> duplicate refused");
        }
    }

    static void read(Session session) {
        String count = "select count(*) from Author where active";
        System.out.println("> authors " + session.createQuery(count, Long.class).getSingleResult());
        String posts = "from Post p join fetch p.author left join fetch p.tags order by p.id";
        for (var post : session.createQuery(posts, SecondModel.Post.class).list()) {
            var tags = post.tags.stream().map(tag -> tag.name).sorted();
            System.out.printf("> post %s %s %s %s %s %s%n", post.title, post.author.fullName,
                    post.price, post.status, post.views, tags.collect(Collectors.joining(",")));
        }
        String english = "select title from posts where meta ->> 'lang' = ?1";
        var query = session.createNativeQuery(english, String.class).setParameter(1, "en");
        System.out.println("> english " + query.getSingleResult());
    }

    static void readView(SessionFactory factory) {
        factory.inTransaction(session -> session.createNativeMutationQuery("""
                CREATE MATERIALIZED VIEW author_totals AS
                SELECT a.full_name, count(*) AS posts, sum(p.price) AS total
                FROM authors a JOIN posts p ON p.author_id = a.id GROUP BY a.full_name
                """).executeUpdate());
        factory.inTransaction(session -> {
            String totals = "select * from author_totals order by full_name";
            for (Object[] row : session.createNativeQuery(totals, Object[].class).list()) {
                System.out.printf("> total %s %s %s%n", row);
            }
        });
    }
}
