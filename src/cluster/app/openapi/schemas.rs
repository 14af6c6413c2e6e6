//! The schemas of a service's types, and their names in the description.

use serde_json::{Map, Value, json};
use utoipa::ToSchema;

/// Schemas by name.
pub(super) type Schemas = Map<String, Value>;

/// The schema of `T`, or a reference to it. Adds the schemas that it refers to to `named`.
pub(super) fn of<T: ToSchema>(named: &mut Schemas) -> Value {
    let mut parts = Vec::new();
    T::schemas(&mut parts);
    named.extend(parts.into_iter().map(|(name, schema)| (name, json!(schema))));
    let path = std::any::type_name::<T>();
    if path == "()" {
        // The schema of utoipa allows any value.
        return json!({ "type": "null" });
    }
    // `Option<A>` and `Option<B>` have the same name, and `u64` needs none.
    if path.contains('<') || !path.contains("::") || path.starts_with("alloc::") {
        return json!(T::schema());
    }
    named.insert(T::name().into_owned(), json!(T::schema()));
    json!({ "$ref": pointer(&T::name()) })
}

/// Renames each schema in the document `library` whose name the service uses for another type.
/// `Token` becomes `YaktToken`.
#[inline]
pub(super) fn make_room(library: &mut Value, own: &Schemas) {
    for (name, schema) in own {
        let Some(named) = library["components"]["schemas"].as_object_mut() else { return };
        if named.get(name).is_some_and(|other| other != schema) {
            let (renamed, moved) = (format!("Yakt{name}"), named.remove(name));
            named.insert(renamed.clone(), moved.unwrap_or_default());
            redirect(library, &pointer(name), &pointer(&renamed));
        }
    }
}

#[inline]
pub(super) fn pointer(name: &str) -> String {
    format!("#/components/schemas/{name}")
}

#[inline]
fn redirect(value: &mut Value, from: &str, to: &str) {
    match value {
        Value::String(text) if text == from => to.clone_into(text),
        Value::Object(object) => object.values_mut().for_each(|it| redirect(it, from, to)),
        Value::Array(list) => list.iter_mut().for_each(|it| redirect(it, from, to)),
        _ => {}
    }
}
