//! Generates the conversions of configuration objects from the protos.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=build.rs");
    let out = std::env::var("OUT_DIR")?;
    Ok(meridian_schema::codegen::write_node_files(out.as_ref())?)
}
