import jakarta.persistence.*;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.*;
import org.hibernate.annotations.ColumnDefault;
import org.hibernate.annotations.CreationTimestamp;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.annotations.OnDelete;
import org.hibernate.annotations.OnDeleteAction;
import org.hibernate.type.SqlTypes;

/** The second version of the entities. */
class SecondModel {
    enum Status { draft, published }

    @Entity(name = "Author")
    @Table(name = "authors")
    static class Author {
        @Id @GeneratedValue Long id;
        @Column(length = 100, nullable = false, unique = true) String email;
        @Column(name = "full_name", length = 50, nullable = false) String fullName;
        @ColumnDefault("true") boolean active = true;
        UUID token = UUID.randomUUID();
        @CreationTimestamp @ColumnDefault("current_timestamp") Instant createdAt;
    }

    @Entity(name = "Tag")
    @Table(name = "tags")
    static class Tag {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        @Column(length = 30, nullable = false, unique = true) String name;
    }

    @Entity(name = "Post")
    @Table(name = "posts", indexes = @Index(name = "posts_title", columnList = "title"),
            uniqueConstraints = @UniqueConstraint(columnNames = {"author_id", "title"}))
    static class Post {
        @Id @GeneratedValue Long id;
        @Version int version;
        @ManyToOne(optional = false) @OnDelete(action = OnDeleteAction.CASCADE) Author author;
        @Column(length = 200, nullable = false) String title;
        @Column(columnDefinition = "text") String body;
        @Column(precision = 8, scale = 2, nullable = false) BigDecimal price;
        @Enumerated(EnumType.STRING) Status status = Status.draft;
        @JdbcTypeCode(SqlTypes.JSON) Map<String, String> meta = new HashMap<>();
        @ColumnDefault("0") int views;
        @ManyToMany(cascade = CascadeType.PERSIST) Set<Tag> tags = new HashSet<>();
    }
}
