//! The grammar of `.proto` files, versions 2 and 3. What protoc refuses for other reasons than the grammar is found
//! later, because texts that are stored already must remain readable.

use super::model::{
    Enum, EnumValue, Extend, Extensions, Field, File, Group, Label, Message, Method, NUMBER_MAX, Oneof, Part,
    Reserved, Service, Setting, Stream, Syntax, Type, Value,
};
use super::scan::Scanner;
use crate::schema::{DEPTH_MAX, SchemaError};
use std::collections::HashMap;

/// The most ranges of extensions that share their options, which are repeated for each in other forms of a schema.
const RANGES_MAX: usize = 100;

pub(super) const NO_EDITIONS: &str = "editions are not supported: write `syntax = \"proto3\";`";

type Result<T> = std::result::Result<T, SchemaError>;

pub(super) fn parse(text: &str) -> Result<File> {
    Parser { scan: Scanner::new(text), proto3: false, depth: 0 }.file()
}

struct Parser<'a> {
    scan: Scanner<'a>,
    proto3: bool,
    /// How many messages or values of options enclose this place.
    depth: usize,
}

/// What a field turned out to be.
enum Member {
    Field(Field),
    Group(Group),
}

impl Parser<'_> {
    fn file(mut self) -> Result<File> {
        let mut file = File::default();
        let mut first = true;
        while self.scan.peek()?.is_some() {
            if !self.scan.take(b';')? {
                self.declaration(&mut file, first)?;
            }
            first = false;
        }
        Ok(file)
    }

    fn declaration(&mut self, file: &mut File, first: bool) -> Result<()> {
        match self.scan.word()? {
            "syntax" if first => file.syntax = Some(self.syntax()?),
            "syntax" => return Err(self.scan.fail("`syntax` must be the first declaration")),
            "edition" => {
                return Err(self.scan.fail(NO_EDITIONS));
            }
            "package" => {
                file.package = Some(self.scan.name()?);
                self.scan.expect(b';')?;
            }
            "import" => self.import(file)?,
            "option" => file.options.push(self.option()?),
            "message" => file.messages.push(self.message()?),
            "enum" => file.enums.push(self.enumeration()?),
            "extend" => file.extends.push(self.extend()?),
            "service" => file.services.push(self.service()?),
            other => {
                let message = format!("expected a declaration as `message` or `enum`, found `{other}`");
                return Err(self.scan.fail(message));
            }
        }
        Ok(())
    }

    fn syntax(&mut self) -> Result<Syntax> {
        self.scan.expect(b'=')?;
        let version = self.scan.string()?;
        let syntax = match version.as_str() {
            "proto2" => Syntax::Proto2,
            "proto3" => Syntax::Proto3,
            _ => return Err(self.scan.fail(format!("unknown syntax `{version}`: use `proto2` or `proto3`"))),
        };
        self.proto3 = syntax == Syntax::Proto3;
        self.scan.expect(b';')?;
        Ok(syntax)
    }

    fn import(&mut self, file: &mut File) -> Result<()> {
        if matches!(self.scan.peek()?, Some(b'"' | b'\'')) {
            file.imports.push(self.scan.string()?);
        } else {
            match self.scan.word()? {
                "public" => file.public_imports.push(self.scan.string()?),
                // Confluent's canonical text does not have them.
                "weak" => drop(self.scan.string()?),
                other => {
                    let message = format!("expected a path, `public` or `weak`, found `{other}`");
                    return Err(self.scan.fail(message));
                }
            }
        }
        self.scan.expect(b';')
    }

    fn deeper(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(self.scan.fail(format!("more than {DEPTH_MAX} nested levels")));
        }
        Ok(())
    }

    fn message(&mut self) -> Result<Message> {
        let mut message = Message { name: self.scan.word()?.to_owned(), ..Message::default() };
        self.scan.expect(b'{')?;
        self.deeper()?;
        while !self.scan.take(b'}')? {
            if self.scan.take(b';')? {
                continue;
            }
            match self.scan.word()? {
                "option" => message.options.push(self.option()?),
                "reserved" => message.reserved.push(self.reserved()?),
                "extensions" => message.extensions.push(self.extensions()?),
                "message" => message.messages.push(self.message()?),
                "enum" => message.enums.push(self.enumeration()?),
                "extend" => message.extends.push(self.extend()?),
                "oneof" => message.oneofs.push(self.oneof()?),
                word => match self.member(word)? {
                    Member::Field(field) => message.fields.push(field),
                    Member::Group(group) => message.groups.push(group),
                },
            }
        }
        self.depth -= 1;
        Ok(message)
    }

    /// A field or group whose first word is `word`.
    fn member(&mut self, word: &str) -> Result<Member> {
        let label = match word {
            "required" if self.proto3 => {
                return Err(self.scan.fail("proto3 has no required fields"));
            }
            "required" => Some(Label::Required),
            "optional" => Some(Label::Optional),
            "repeated" => Some(Label::Repeated),
            _ => None,
        };
        let word = if label.is_some() { self.scan.word()? } else { word };
        let of = self.type_of(word)?;
        if matches!(of, Type::Map(..)) && label.is_some() {
            return Err(self.scan.fail("a map has no label"));
        }
        if label.is_none() && !self.proto3 && matches!(of, Type::Named(_)) {
            let message = format!("expected `required`, `optional` or `repeated`, found `{word}`");
            return Err(self.scan.fail(message));
        }
        if word == "group" {
            Ok(Member::Group(self.group(label)?))
        } else {
            self.field(label, of).map(Member::Field)
        }
    }

    fn type_of(&mut self, word: &str) -> Result<Type> {
        if word != "map" || !self.scan.take(b'<')? {
            return Ok(Type::Named(self.scan.name_from(word)?));
        }
        let key = self.scan.word()?.to_owned();
        self.scan.expect(b',')?;
        let value = self.scan.name()?;
        self.scan.expect(b'>')?;
        Ok(Type::Map(key, value))
    }

    fn field(&mut self, label: Option<Label>, of: Type) -> Result<Field> {
        let name = self.scan.word()?.to_owned();
        self.scan.expect(b'=')?;
        let number = self.number()?;
        let mut options = self.options()?;
        let default = take_plain(&mut options, "default");
        let json_name = take_plain(&mut options, "json_name");
        self.scan.expect(b';')?;
        Ok(Field { label, of, name, number, default, json_name, options })
    }

    fn group(&mut self, label: Option<Label>) -> Result<Group> {
        let name = self.scan.word()?.to_owned();
        self.scan.expect(b'=')?;
        let number = self.number()?;
        self.scan.expect(b'{')?;
        let mut fields = Vec::new();
        while !self.scan.take(b'}')? {
            let word = self.scan.word()?;
            match self.member(word)? {
                Member::Field(field) => fields.push(field),
                Member::Group(_) => return Err(self.scan.fail("a group cannot hold another group")),
            }
        }
        Ok(Group { label, name, number, fields })
    }

    fn oneof(&mut self) -> Result<Oneof> {
        let mut oneof = Oneof { name: self.scan.word()?.to_owned(), ..Oneof::default() };
        self.scan.expect(b'{')?;
        while !self.scan.take(b'}')? {
            if self.scan.take(b';')? {
                continue;
            }
            match self.scan.word()? {
                "option" => oneof.options.push(self.option()?),
                "group" => oneof.groups.push(self.group(None)?),
                word @ ("required" | "optional" | "repeated") => {
                    return Err(self.scan.fail(format!("a field of a oneof cannot be `{word}`")));
                }
                word => {
                    let of = Type::Named(self.scan.name_from(word)?);
                    oneof.fields.push(self.field(None, of)?);
                }
            }
        }
        Ok(oneof)
    }

    fn extend(&mut self) -> Result<Extend> {
        let mut extend = Extend { target: self.scan.name()?, fields: Vec::new() };
        self.scan.expect(b'{')?;
        while !self.scan.take(b'}')? {
            if self.scan.take(b';')? {
                continue;
            }
            let word = self.scan.word()?;
            match self.member(word)? {
                Member::Field(field) => extend.fields.push(field),
                Member::Group(_) => return Err(self.scan.fail("groups are not supported as extensions")),
            }
        }
        Ok(extend)
    }

    fn enumeration(&mut self) -> Result<Enum> {
        let mut enumeration = Enum { name: self.scan.word()?.to_owned(), ..Enum::default() };
        self.scan.expect(b'{')?;
        while !self.scan.take(b'}')? {
            if self.scan.take(b';')? {
                continue;
            }
            match self.scan.word()? {
                "option" => enumeration.options.push(self.option()?),
                "reserved" => enumeration.reserved.push(self.reserved()?),
                name => {
                    self.scan.expect(b'=')?;
                    let number = self.number()?;
                    let options = self.options()?;
                    self.scan.expect(b';')?;
                    enumeration.values.push(EnumValue { name: name.to_owned(), number, options });
                }
            }
        }
        Ok(enumeration)
    }

    fn service(&mut self) -> Result<Service> {
        let mut service = Service { name: self.scan.word()?.to_owned(), ..Service::default() };
        self.scan.expect(b'{')?;
        while !self.scan.take(b'}')? {
            if self.scan.take(b';')? {
                continue;
            }
            match self.scan.word()? {
                "option" => service.options.push(self.option()?),
                "rpc" => service.methods.push(self.method()?),
                other => return Err(self.scan.fail(format!("expected `rpc` or `option`, found `{other}`"))),
            }
        }
        Ok(service)
    }

    fn method(&mut self) -> Result<Method> {
        let name = self.scan.word()?.to_owned();
        let request = self.stream()?;
        if self.scan.word()? != "returns" {
            return Err(self.scan.fail("expected `returns`"));
        }
        let response = self.stream()?;
        let mut options = Vec::new();
        if !self.scan.take(b'{')? {
            self.scan.expect(b';')?;
            return Ok(Method { name, request, response, options });
        }
        while !self.scan.take(b'}')? {
            if self.scan.take(b';')? {
                continue;
            }
            match self.scan.word()? {
                "option" => options.push(self.option()?),
                other => return Err(self.scan.fail(format!("expected `option`, found `{other}`"))),
            }
        }
        Ok(Method { name, request, response, options })
    }

    fn stream(&mut self) -> Result<Stream> {
        self.scan.expect(b'(')?;
        let word = self.scan.word()?;
        let many = word == "stream";
        let of = if many { self.scan.name()? } else { self.scan.name_from(word)? };
        self.scan.expect(b')')?;
        Ok(Stream { many, of })
    }

    fn number(&mut self) -> Result<i32> {
        let word = self.scan.word()?;
        integer(word).ok_or_else(|| self.scan.fail(format!("expected a number, found `{word}`")))
    }

    fn reserved(&mut self) -> Result<Vec<Reserved>> {
        let mut all = Vec::new();
        loop {
            if matches!(self.scan.peek()?, Some(b'"' | b'\'')) {
                all.push(Reserved::Name(self.scan.string()?));
            } else {
                all.push(self.range()?);
            }
            if !self.scan.take(b',')? {
                self.scan.expect(b';')?;
                return Ok(all);
            }
        }
    }

    fn extensions(&mut self) -> Result<Extensions> {
        let mut ranges = vec![self.range()?];
        while self.scan.take(b',')? {
            ranges.push(self.range()?);
        }
        let options = self.options()?;
        if !options.is_empty() && ranges.len() > RANGES_MAX {
            return Err(self.scan.fail(format!("more than {RANGES_MAX} ranges share these options")));
        }
        self.scan.expect(b';')?;
        Ok(Extensions { ranges, options })
    }

    fn range(&mut self) -> Result<Reserved> {
        let first = self.number()?;
        if matches!(self.scan.peek()?, Some(b',' | b';' | b'[')) {
            return Ok(Reserved::Number(first));
        }
        if self.scan.word()? != "to" {
            return Err(self.scan.fail("expected `,`, `;` or `to`"));
        }
        let word = self.scan.word()?;
        let last = if word == "max" { Some(NUMBER_MAX) } else { integer(word) };
        match last {
            Some(last) => Ok(Reserved::Range(first, last)),
            None => Err(self.scan.fail(format!("expected a number or `max`, found `{word}`"))),
        }
    }

    /// What follows the word `option`.
    fn option(&mut self) -> Result<Setting> {
        let setting = self.setting()?;
        self.scan.expect(b';')?;
        Ok(setting)
    }

    /// Options in brackets, if there are any.
    fn options(&mut self) -> Result<Vec<Setting>> {
        let mut options = Vec::new();
        if self.scan.take(b'[')? {
            options.push(self.setting()?);
            while self.scan.take(b',')? {
                options.push(self.setting()?);
            }
            self.scan.expect(b']')?;
        }
        Ok(options)
    }

    fn setting(&mut self) -> Result<Setting> {
        let name = self.part()?;
        let mut path = Vec::new();
        while self.scan.take(b'.')? {
            loop {
                let part = self.part()?;
                let open = part.name.ends_with('.');
                path.extend(split(part));
                if path.len() > DEPTH_MAX {
                    return Err(self
                        .scan
                        .fail(format!("the name of this option has more than {DEPTH_MAX} parts")));
                }
                if !open {
                    break;
                }
            }
        }
        self.scan.expect(b'=')?;
        Ok(Setting { name, path, value: self.value()? })
    }

    fn part(&mut self) -> Result<Part> {
        let custom = self.scan.take(b'(')?;
        let name = if custom { self.scan.name()? } else { self.scan.word()?.to_owned() };
        if custom {
            self.scan.expect(b')')?;
        }
        Ok(Part { name, custom })
    }

    fn value(&mut self) -> Result<Value> {
        match self.scan.peek()? {
            Some(b'"' | b'\'') => self.scan.string().map(Value::Text),
            Some(b'{') => self.map(),
            Some(b'[') => self.list(),
            Some(b'-' | b'0'..=b'9') => self.scan.number().map(Value::Number),
            Some(b'.') => self.scan.number().map(Value::Word),
            _ => Ok(Value::Word(self.scan.word()?.to_owned())),
        }
    }

    fn list(&mut self) -> Result<Value> {
        self.scan.expect(b'[')?;
        self.deeper()?;
        let mut list = Vec::new();
        while !self.scan.take(b']')? {
            list.push(self.value()?);
            if !self.scan.take(b',')? {
                self.scan.expect(b']')?;
                break;
            }
        }
        self.depth -= 1;
        Ok(Value::List(list))
    }

    /// A message in text format. Values of one key are collected in a list.
    fn map(&mut self) -> Result<Value> {
        self.scan.expect(b'{')?;
        self.deeper()?;
        let mut entries: Vec<(String, Value)> = Vec::new();
        let mut places: HashMap<String, usize> = HashMap::new();
        while !self.scan.take(b'}')? {
            let key = self.key()?;
            if !self.scan.take(b':')? && self.scan.peek()? != Some(b'{') {
                self.scan.expect(b':')?;
            }
            let value = self.value()?;
            match places.get(&key) {
                Some(&place) => append(&mut entries[place].1, value),
                None => {
                    places.insert(key.clone(), entries.len());
                    entries.push((key, value));
                }
            }
            let _separator = self.scan.take(b',')? || self.scan.take(b';')?;
        }
        self.depth -= 1;
        Ok(Value::Map(entries))
    }

    /// The name of a field, or that of an extension in brackets.
    fn key(&mut self) -> Result<String> {
        if !self.scan.take(b'[')? {
            return Ok(self.scan.word()?.to_owned());
        }
        let name = self.scan.name()?;
        self.scan.expect(b']')?;
        Ok(format!("[{name}]"))
    }
}

fn append(values: &mut Value, value: Value) {
    if !matches!(values, Value::List(_)) {
        let first = std::mem::replace(values, Value::List(Vec::new()));
        append(values, first);
    }
    if let Value::List(list) = values {
        if let Value::List(more) = value {
            list.extend(more);
        } else {
            list.push(value);
        }
    }
}

fn split(part: Part) -> Vec<Part> {
    if part.custom {
        return vec![part];
    }
    let names = part.name.split('.').filter(|name| !name.is_empty());
    names.map(|name| Part { name: name.to_owned(), custom: false }).collect()
}

/// Removes an option that is part of the field itself, and gives its value. The last one counts.
fn take_plain(options: &mut Vec<Setting>, name: &str) -> Option<String> {
    let mut taken = None;
    options.retain(|option| {
        let (Value::Text(value) | Value::Number(value) | Value::Word(value)) = &option.value else {
            return true;
        };
        let matches = option.name.name == name && !option.name.custom;
        if matches {
            taken = Some(value.clone());
        }
        !matches
    });
    taken
}

fn integer(word: &str) -> Option<i32> {
    match word.strip_prefix("0x").or_else(|| word.strip_prefix("0X")) {
        Some(digits) => i32::from_str_radix(digits, 16).ok(),
        None => word.parse().ok(),
    }
}
