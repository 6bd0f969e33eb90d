// Migrates, reads and writes with GORM. The argument names the step.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"regexp"
	"sort"
	"strings"
	"time"

	"github.com/google/uuid"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

type Author struct {
	gorm.Model
	Email    string    `gorm:"size:100;not null;unique"`
	FullName string    `gorm:"size:50;not null"`
	Active   bool      `gorm:"not null;default:true"`
	Token    uuid.UUID `gorm:"type:uuid;default:gen_random_uuid()"`
	Posts    []Post    `gorm:"constraint:OnDelete:CASCADE"`
}

type Tag struct {
	ID   uint
	Name string `gorm:"size:30;not null;uniqueIndex"`
}

type Post struct {
	ID        uint
	AuthorID  uint `gorm:"not null;uniqueIndex:one_title"`
	Author    Author
	Title     string `gorm:"size:200;not null;index;uniqueIndex:one_title"`
	Body      *string
	Price     float64           `gorm:"type:numeric(8,2);not null"`
	Status    string            `gorm:"size:10;not null;default:draft"`
	Meta      map[string]string `gorm:"type:jsonb;serializer:json"`
	CreatedAt time.Time         `gorm:"default:now()"`
	Views     int               `gorm:"not null;default:0"`
	Tags      []Tag             `gorm:"many2many:post_tags"`
}

type AuthorTotal struct {
	FullName string
	Posts    int
	Total    float64
}

// schemaLogger reports the statements that change the schema.
type schemaLogger struct{ logger.Interface }

var changesSchema = regexp.MustCompile(`^(CREATE|ALTER|DROP|COMMENT) `)

func (schemaLogger) Trace(_ context.Context, _ time.Time, trace func() (string, int64), _ error) {
	if statement, _ := trace(); changesSchema.MatchString(statement) {
		fmt.Println(">", statement)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// create migrates to the first version of the models, and writes rows.
func create(db *gorm.DB) {
	type Post struct {
		ID        uint
		AuthorID  uint              `gorm:"not null"`
		Title     string            `gorm:"size:100;not null;index"`
		Body      string            `gorm:"not null"`
		Price     float64           `gorm:"type:numeric(8,2)"`
		Status    string            `gorm:"size:10;not null;default:draft"`
		Meta      map[string]string `gorm:"type:jsonb;serializer:json"`
		CreatedAt time.Time         `gorm:"default:now()"`
		Tags      []Tag             `gorm:"many2many:post_tags"`
	}
	type Author struct {
		gorm.Model
		Email    string    `gorm:"size:100;not null;unique"`
		Name     string    `gorm:"size:50;not null"`
		Nickname *string   `gorm:"size:30"`
		Active   bool      `gorm:"not null;default:true"`
		Token    uuid.UUID `gorm:"type:uuid;default:gen_random_uuid()"`
		Posts    []Post    `gorm:"constraint:OnDelete:CASCADE"`
	}
	check(db.AutoMigrate(&Author{}, &Post{}, &Tag{}))
	first := Post{Title: "First", Body: "Text", Price: 9.99, Status: "published"}
	first.Meta = map[string]string{"lang": "en"}
	first.Tags = []Tag{{Name: "sql"}, {Name: "rust"}}
	posts := []Post{first, {Title: "Second", Body: "Text", Price: 5}}
	check(db.Create(&Author{Email: "ann@example.com", Name: "Ann", Posts: posts}).Error)
}

func change(db *gorm.DB) {
	check(db.Migrator().RenameColumn(&Author{}, "name", "full_name"))
	check(db.Migrator().DropColumn(&Author{}, "nickname"))
	check(db.AutoMigrate(&Author{}, &Post{}, &Tag{}))
}

func migrateAgain(db *gorm.DB) {
	logged := db.Session(&gorm.Session{Logger: schemaLogger{logger.Default}})
	check(logged.AutoMigrate(&Author{}, &Post{}, &Tag{}))
}

func write(db *gorm.DB) {
	check(db.Transaction(func(tx *gorm.DB) error {
		posts := []Post{{Title: "Third", Price: 20.5}}
		check(tx.Create(&Author{Email: "bob@example.com", FullName: "Bob", Posts: posts}).Error)
		first := tx.Model(&Post{}).Where("title = ?", "First")
		return first.Update("views", gorm.Expr("views + ?", 1)).Error
	}))
	err := db.Transaction(func(tx *gorm.DB) error {
		check(tx.Create(&Author{Email: "cy@example.com", FullName: "Cy"}).Error)
		return tx.Create(&Author{Email: "ann@example.com", FullName: "Another Ann"}).Error
	})
	if errors.Is(err, gorm.ErrDuplicatedKey) {
		fmt.Println("> duplicate refused")
	}
	check(db.Where("title = ?", "Second").Delete(&Post{}).Error)
}

func read(db *gorm.DB) {
	var count int64
	check(db.Model(&Author{}).Where(&Author{Active: true}).Count(&count).Error)
	fmt.Println("> authors", count)
	var posts []Post
	check(db.Joins("Author").Preload("Tags").Order("posts.id").Find(&posts).Error)
	for _, post := range posts {
		var tags []string
		for _, tag := range post.Tags {
			tags = append(tags, tag.Name)
		}
		sort.Strings(tags)
		fmt.Printf("> post %s %s %.2f %s %d %s\n", post.Title, post.Author.FullName, post.Price,
			post.Status, post.Views, strings.Join(tags, ","))
	}
	var english Post
	check(db.First(&english, "meta ->> 'lang' = ?", "en").Error)
	fmt.Println("> english", english.Title)
	check(db.Exec(`CREATE MATERIALIZED VIEW author_totals AS
		SELECT a.full_name, count(*) AS posts, sum(p.price) AS total
		FROM authors a JOIN posts p ON p.author_id = a.id GROUP BY a.full_name`).Error)
	var totals []AuthorTotal
	check(db.Order("full_name").Find(&totals).Error)
	for _, row := range totals {
		fmt.Printf("> total %s %d %.2f\n", row.FullName, row.Posts, row.Total)
	}
}

func main() {
	db, err := gorm.Open(postgres.Open(os.Getenv("DATABASE_URL")), &gorm.Config{TranslateError: true})
	check(err)
	steps := map[string]func(*gorm.DB){
		"create": create, "change": change, "migrate-again": migrateAgain, "write": write, "read": read,
	}
	for _, step := range os.Args[1:] {
		steps[step](db)
	}
}
