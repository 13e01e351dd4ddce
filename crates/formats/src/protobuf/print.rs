//! Prints a file in Confluent's canonical form: fixed order of the parts, two spaces per level, no comments.

use super::model::{
    Enum, Extend, Extensions, Field, File, Group, Label, Message, Method, NUMBER_MAX, Oneof, Part, Reserved,
    Service, Setting, Stream, Syntax, Type, Value,
};
use std::fmt::Write as _;

pub(super) fn print(file: &File) -> String {
    let mut printer = Printer { out: String::new(), level: 0 };
    printer.file(file);
    printer.out
}

struct Printer {
    out: String,
    level: usize,
}

impl Printer {
    fn file(&mut self, file: &File) {
        match file.syntax {
            Some(Syntax::Proto2) => self.out.push_str("syntax = \"proto2\";\n"),
            Some(Syntax::Proto3) => self.out.push_str("syntax = \"proto3\";\n"),
            None => {}
        }
        if let Some(package) = &file.package {
            self.out.push_str(&format!("package {package};\n"));
        }
        if !file.imports.is_empty() || !file.public_imports.is_empty() {
            self.out.push('\n');
        }
        for import in &file.imports {
            self.out.push_str(&format!("import \"{import}\";\n"));
        }
        for import in &file.public_imports {
            self.out.push_str(&format!("import public \"{import}\";\n"));
        }
        self.file_part(&file.options, Self::option);
        if !file.messages.is_empty() || !file.enums.is_empty() {
            self.out.push('\n');
        }
        file.messages.iter().for_each(|message| self.message(message));
        file.enums.iter().for_each(|enumeration| self.enumeration(enumeration));
        self.file_part(&file.extends, Self::extend);
        self.file_part(&file.services, Self::service);
    }

    fn file_part<T>(&mut self, items: &[T], print: fn(&mut Self, &T)) {
        if !items.is_empty() {
            self.out.push('\n');
            items.iter().for_each(|item| print(self, item));
        }
    }

    /// Begins a line.
    fn begin(&mut self) {
        for _ in 0..self.level {
            self.out.push_str("  ");
        }
    }

    fn open(&mut self, header: &str) {
        self.begin();
        self.out.push_str(header);
        self.out.push_str(" {");
        self.level += 1;
    }

    /// An empty block is closed on the line of its header.
    fn close(&mut self) {
        self.level -= 1;
        if self.out.ends_with('\n') {
            self.begin();
        }
        self.out.push_str("}\n");
    }

    /// A part of a block. An empty line separates it from the one before; Confluent indents that line, too.
    fn part<T>(&mut self, items: &[T], print: fn(&mut Self, &T)) {
        if !items.is_empty() {
            self.separate();
            items.iter().for_each(|item| print(self, item));
        }
    }

    fn separate(&mut self) {
        if !self.out.ends_with('{') {
            self.level -= 1;
            self.begin();
            self.level += 1;
        }
        self.out.push('\n');
    }

    fn message(&mut self, message: &Message) {
        self.open(&format!("message {}", message.name));
        self.part(&message.reserved, Self::reserved);
        self.part(&message.options, Self::option);
        self.part(&message.fields, Self::field);
        self.part(&message.oneofs, Self::oneof);
        self.part(&message.groups, Self::group);
        self.part(&message.extensions, Self::extensions);
        self.part(&message.extends, Self::extend);
        if !message.messages.is_empty() || !message.enums.is_empty() {
            self.separate();
        }
        message.messages.iter().for_each(|nested| self.message(nested));
        message.enums.iter().for_each(|nested| self.enumeration(nested));
        self.close();
    }

    fn oneof(&mut self, oneof: &Oneof) {
        self.open(&format!("oneof {}", oneof.name));
        self.part(&oneof.options, Self::option);
        self.part(&oneof.fields, Self::field);
        self.part(&oneof.groups, Self::group);
        self.close();
    }

    fn group(&mut self, group: &Group) {
        self.open(&format!("{}group {} = {}", label(group.label), group.name, group.number));
        self.part(&group.fields, Self::field);
        self.close();
    }

    fn extend(&mut self, extend: &Extend) {
        self.open(&format!("extend {}", extend.target));
        self.part(&extend.fields, Self::field);
        self.close();
    }

    fn service(&mut self, service: &Service) {
        self.open(&format!("service {}", service.name));
        self.part(&service.options, Self::option);
        self.part(&service.methods, Self::method);
        self.close();
    }

    fn method(&mut self, method: &Method) {
        self.begin();
        let (request, response) = (stream(&method.request), stream(&method.response));
        self.out.push_str(&format!("rpc {} ({request}) returns ({response})", method.name));
        if !method.options.is_empty() {
            self.out.push_str(" {\n");
            self.level += 1;
            method.options.iter().for_each(|option| self.option(option));
            self.level -= 1;
            self.begin();
            self.out.push('}');
        }
        self.out.push_str(";\n");
    }

    /// The parts of an enum are not separated.
    fn enumeration(&mut self, enumeration: &Enum) {
        self.open(&format!("enum {}", enumeration.name));
        if !enumeration.reserved.is_empty()
            || !enumeration.options.is_empty()
            || !enumeration.values.is_empty()
        {
            self.out.push('\n');
        }
        enumeration.reserved.iter().for_each(|reserved| self.reserved(reserved));
        enumeration.options.iter().for_each(|option| self.option(option));
        for value in &enumeration.values {
            self.begin();
            self.out.push_str(&format!("{} = {}", value.name, value.number));
            self.settings(&value.options);
        }
        self.close();
    }

    fn field(&mut self, field: &Field) {
        self.begin();
        self.out.push_str(label(field.label));
        match &field.of {
            Type::Named(name) => self.out.push_str(name),
            Type::Map(key, value) => self.out.push_str(&format!("map<{key}, {value}>")),
        }
        self.out.push_str(&format!(" {} = {}", field.name, field.number));
        self.settings(&field.settings());
    }

    fn extensions(&mut self, extensions: &Extensions) {
        self.begin();
        self.out.push_str("extensions ");
        self.ranges(&extensions.ranges);
        self.settings(&extensions.options);
    }

    #[expect(clippy::ptr_arg, reason = "an item of a list of lists, as `part` passes it")]
    fn reserved(&mut self, reserved: &Vec<Reserved>) {
        self.begin();
        self.out.push_str("reserved ");
        self.ranges(reserved);
        self.out.push_str(";\n");
    }

    fn ranges(&mut self, ranges: &[Reserved]) {
        for (at, range) in ranges.iter().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            let _never_fails = match range {
                Reserved::Name(name) => write!(self.out, "{comma}\"{name}\""),
                Reserved::Number(number) => write!(self.out, "{comma}{number}"),
                Reserved::Range(first, NUMBER_MAX..) => write!(self.out, "{comma}{first} to max"),
                Reserved::Range(first, last) => write!(self.out, "{comma}{first} to {last}"),
            };
        }
    }

    /// A line `option …`.
    fn option(&mut self, option: &Setting) {
        self.begin();
        self.out.push_str("option ");
        self.setting(option);
        self.out.push_str(";\n");
    }

    /// Options in brackets and the end of the statement.
    fn settings(&mut self, options: &[Setting]) {
        if !options.is_empty() {
            self.out.push(' ');
            self.brackets(options, Self::setting);
        }
        self.out.push_str(";\n");
    }

    /// One item stays on the line, more have a line each.
    fn brackets<T>(&mut self, items: &[T], print: fn(&mut Self, &T)) {
        self.out.push('[');
        if let [item] = items {
            print(self, item);
        } else {
            self.lines(items, print);
        }
        self.out.push(']');
    }

    fn lines<T>(&mut self, items: &[T], print: fn(&mut Self, &T)) {
        self.out.push('\n');
        self.level += 1;
        for (at, item) in items.iter().enumerate() {
            self.begin();
            print(self, item);
            self.out.push_str(if at + 1 < items.len() { ",\n" } else { "\n" });
        }
        self.level -= 1;
        self.begin();
    }

    fn setting(&mut self, setting: &Setting) {
        self.name(&setting.name);
        for part in &setting.path {
            self.out.push('.');
            self.name(part);
        }
        self.out.push_str(" = ");
        match &setting.value {
            Value::List(list) => self.brackets(list, Self::value),
            Value::Text(_) | Value::Number(_) | Value::Word(_) | Value::Map(_) => self.value(&setting.value),
        }
    }

    fn name(&mut self, part: &Part) {
        let (open, close) = if part.custom { ("(", ")") } else { ("", "") };
        self.out.push_str(&format!("{open}{}{close}", part.name));
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Text(text) => self.out.push_str(&format!("\"{}\"", escape(text))),
            Value::Number(word) | Value::Word(word) => self.out.push_str(word),
            Value::Map(entries) => {
                self.out.push('{');
                self.lines(entries, |printer, (key, value)| {
                    printer.out.push_str(&format!("{key}: "));
                    printer.value(value);
                });
                self.out.push('}');
            }
            Value::List(list) => {
                self.out.push('[');
                self.lines(list, Self::value);
                self.out.push(']');
            }
        }
    }
}

fn label(label: Option<Label>) -> &'static str {
    match label {
        None => "",
        Some(Label::Required) => "required ",
        Some(Label::Optional) => "optional ",
        Some(Label::Repeated) => "repeated ",
    }
}

fn stream(stream: &Stream) -> String {
    if stream.many { format!("stream {}", stream.of) } else { stream.of.clone() }
}

fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        let short = match character {
            '\u{7}' => 'a',
            '\u{8}' => 'b',
            '\u{c}' => 'f',
            '\n' => 'n',
            '\r' => 'r',
            '\t' => 't',
            '\u{b}' => 'v',
            '\\' | '\'' | '"' => character,
            _ => {
                escaped.push(character);
                continue;
            }
        };
        escaped.extend(['\\', short]);
    }
    escaped
}
