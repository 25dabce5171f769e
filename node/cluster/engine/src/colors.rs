//! Keeps the text on a brand's colour readable.

/// Returns black or white, whichever has more contrast with `#rrggbb` by WCAG's formula.
pub fn choose_label_color(background: &str) -> &'static str {
    let rgb = u32::from_str_radix(background.trim_start_matches('#'), 16).unwrap_or(0);
    let channels = rgb.to_be_bytes().into_iter().skip(1);
    let linear = channels.map(|channel| ((f64::from(channel) / 255.0 + 0.055) / 1.055).powf(2.4));
    let weighted = linear.zip([0.2126, 0.7152, 0.0722]);
    let luminance: f64 = weighted.map(|(channel, weight)| channel * weight).sum();

    if luminance > 0.179 {
        "#000000"
    } else {
        "#ffffff"
    }
}
